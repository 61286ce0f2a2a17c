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
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn stop(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let (opened, containers) = project.replicas(&args.services, context)?;
    opened.runner().stop(&containers, args.timeout.seconds)?;
    Ok(0)
}
