//! `minictl compose scale`.

use project::{Recreate, UpOptions};

use super::images::ImageArgs;
use super::source::ProjectArgs;
use super::up::{self, detached};
use crate::context::Context;
use crate::failure::Outcome;

/// Set the number of containers of services, until the next up
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose scale web=3 worker=0")]
pub(crate) struct Args {
    /// Don't start the services that they depend on
    #[arg(long)]
    no_deps: bool,
    /// Services, each with its number of containers
    #[arg(required = true, value_name = "SERVICE=NUMBER", value_parser = up::scale)]
    numbers: Vec<(String, u64)>,
}

pub(super) fn scale(args: &Args, source: &ProjectArgs, context: &Context) -> Outcome {
    let names: Vec<String> = args.numbers.iter().map(|(name, _)| name.clone()).collect();
    let (project, uploads) = super::images::load_to_run(source, &names, context)?;
    let services = project::select(&project, &names, !args.no_deps)?;
    let engine = context.engine()?;
    ImageArgs::default().ensure(&engine, &project, &services)?;
    uploads.send(&engine, &project, &services)?;
    let options = UpOptions {
        scale: args.numbers.iter().cloned().collect(),
        keep_other_scales: true,
        recreate: Recreate::Never,
        ..UpOptions::default()
    };
    detached(&engine, &project, &services, &options)
}
