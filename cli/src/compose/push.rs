//! `minictl compose push`.

use std::collections::BTreeSet;

use compose::Service;

use super::settings::Settings;
use super::source::ProjectArgs;
use crate::context::Context;
use crate::failure::{Outcome, for_each, warn};
use crate::image::build::ProgressMode;
use crate::image::push::{local_name, send};

/// Push the images of the services that have both build and image
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose push web")]
pub(crate) struct Args {
    /// Print only the names of the images
    #[arg(short, long)]
    quiet: bool,
    /// Also push the images of the services that they depend on
    #[arg(long)]
    include_deps: bool,
    /// Succeed even if some images can't be pushed
    #[arg(long)]
    ignore_push_failures: bool,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn push(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let project = project.load_for_images(&args.services)?;
    let services = project::select(&project, &args.services, args.include_deps)?;
    let code = push_all(&services, args.quiet, context)?;
    Ok(if args.ignore_push_failures { 0 } else { code })
}

/// Pushes the images that are built for services. It goes on after a failure.
pub(super) fn push_all(services: &[&Service], quiet: bool, context: &Context) -> Outcome {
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
    let engine = context.engine()?;
    for_each(&Vec::from_iter(names), |name| {
        send(&engine, &local_name(&engine, name)?, quiet, context)
    })
}
