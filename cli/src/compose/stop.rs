//! `minictl compose stop`.

use super::source::{ProjectArgs, Timeout};
use crate::context::Context;
use crate::failure::Outcome;

/// Stop the containers of services without removing them
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose stop -t 30 db")]
pub(crate) struct Args {
    #[command(flatten)]
    timeout: Timeout,
    /// Services (default: those of the enabled profiles)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn stop(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let (opened, selection, containers) = project.selected(&args.services, context)?;
    opened
        .runner()
        .stop(selection.files.as_ref(), &containers, args.timeout.seconds)?;
    Ok(0)
}
