//! `minictl compose create`.

use project::UpOptions;

use super::source::ProjectArgs;
use super::up::{CreateArgs, detached};
use crate::context::Context;
use crate::failure::Outcome;

/// Create the containers of services without starting them
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose create --build web")]
pub(crate) struct Args {
    #[command(flatten)]
    create: CreateArgs,
    /// Services, with those that they depend on (default: all)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn create(args: &Args, source: &ProjectArgs, context: &Context) -> Outcome {
    let (project, uploads) = super::images::load_to_run(source, &args.services, context)?;
    let services = project::select(&project, &args.services, true)?;
    let named = project::select(&project, &args.services, false)?;
    let engine = context.engine()?;
    args.create.check_volumes(&engine, &project, &services)?;
    let options = UpOptions {
        no_start: true,
        ..args.create.options(named, false)
    };
    if source.dry_run {
        uploads.check(&engine, &project, &services)?;
        return args.create.dry_run(&engine, &project, &services, &options);
    }
    args.create.images.ensure(&engine, &project, &services)?;
    uploads.send(&engine, &project, &services)?;
    detached(&engine, &project, &services, &options)
}
