//! `minictl compose push`.

use std::collections::BTreeSet;

use compose::Service;
use console::warn;

use crate::arguments::compose::images::PushArgs;
use crate::arguments::compose::project::Settings;
use crate::arguments::image::build::ProgressMode;
use crate::commands::compose::source::ProjectSource;
use crate::commands::image::push::{local_name, send};
use crate::failure::{Outcome, for_each};
use crate::invocation::Invocation;

pub(super) fn push(args: &PushArgs, project: &ProjectSource, invocation: &Invocation) -> Outcome {
    let project = project.load_for_images(&args.services)?;
    let services = project::select(&project, &args.services, args.include_deps)?;
    let code = push_all(&services, args.quiet, invocation)?;
    Ok(if args.ignore_push_failures { 0 } else { code })
}

/// Pushes the images that are built for services. It goes on after a failure.
pub(super) fn push_all(services: &[&Service], quiet: bool, invocation: &Invocation) -> Outcome {
    let quiet = quiet || Settings::current().steps() == ProgressMode::Quiet;
    let mut names = BTreeSet::new();
    for service in services {
        if let Some(build) = &service.host.build {
            let image = &service.spec.task.container.image;
            names.extend((!build.is_only_source).then(|| image.clone()));
            names.extend(build.tags.clone());
        }
    }
    if names.is_empty() {
        warn("no service has both `build` and `image`");
    }
    let engine = invocation.engine()?;
    for_each(&Vec::from_iter(names), |name| {
        send(&engine, &local_name(&engine, name)?, quiet, invocation)
    })
}
