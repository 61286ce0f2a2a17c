//! `minictl compose scale`.

use project::{Recreate, Runner, UpOptions};

use super::source::report;
use super::up::detached;
use crate::arguments::compose::lifecycle::ScaleArgs;
use crate::arguments::compose::project::ImageArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(super) fn scale(args: &ScaleArgs, source: &ProjectSource, invocation: &Invocation) -> Outcome {
    let names: Vec<String> = args.numbers.iter().map(|(name, _)| name.clone()).collect();
    let mut project = super::images::load_to_run(source, &names, invocation)?;
    let engine = invocation.engine()?;

    // New replicas get the image of the existing ones.
    let runner = Runner::new(&engine, &project.name, &report);
    for service in &mut project.services {
        service.host.image_id = runner.running_image(service)?;
    }

    let services = project::select(&project, &names, !args.no_deps)?;
    let mut new = services.clone();
    new.retain(|service| service.host.image_id.is_none() || !service.host.pre_start.is_empty());
    ImageArgs::default().ensure(&engine, &project, &new, &invocation.caller)?;
    let options = UpOptions {
        scale: args.numbers.iter().cloned().collect(),
        keep_other_scales: true,
        recreate: Recreate::Never,
        ..UpOptions::default()
    };
    detached(&engine, &project, &services, &options)
}
