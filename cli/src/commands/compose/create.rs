//! `minictl compose create`.

use project::UpOptions;

use super::up::detached;
use crate::arguments::compose::lifecycle::CreateArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(super) fn create(
    args: &CreateArgs,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let project = super::images::load_to_run(source, &args.services, invocation)?;
    let services = project::select(&project, &args.services, true)?;
    let named = project::select(&project, &args.services, false)?;
    let engine = invocation.engine()?;
    args.create.check_volumes(&engine, &project, &services)?;
    let options = UpOptions {
        no_start: true,
        ..args.create.options(named, false)
    };
    if source.args.dry_run {
        return args
            .create
            .dry_run(&engine, &project, &services, &options, &invocation.caller);
    }

    let images = &args.create.images;
    let project = images.ensure(&engine, &project, &services, &invocation.caller)?;
    let services = project::select(&project, &args.services, true)?;
    detached(&engine, &project, &services, &options)
}
