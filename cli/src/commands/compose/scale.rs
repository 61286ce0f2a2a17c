//! `minictl compose scale`.

use project::{Recreate, UpOptions};

use super::up::detached;
use crate::arguments::compose::lifecycle::ScaleArgs;
use crate::arguments::compose::project::ImageArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(super) fn scale(args: &ScaleArgs, source: &ProjectSource, invocation: &Invocation) -> Outcome {
    let names: Vec<String> = args.numbers.iter().map(|(name, _)| name.clone()).collect();
    let (project, uploads) = super::images::load_to_run(source, &names, invocation)?;
    let services = project::select(&project, &names, !args.no_deps)?;
    let engine = invocation.engine()?;
    ImageArgs::default().ensure(&engine, &project, &services, &invocation.caller)?;
    uploads.send(&engine, &project, &services)?;
    let options = UpOptions {
        scale: args.numbers.iter().cloned().collect(),
        keep_other_scales: true,
        recreate: Recreate::Never,
        ..UpOptions::default()
    };
    detached(&engine, &project, &services, &options)
}
