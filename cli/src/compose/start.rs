//! `minictl compose start`.

use super::source::ProjectArgs;
use crate::context::Context;
use crate::failure::Outcome;

/// Start the stopped containers of services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose start db")]
pub(crate) struct Args {
    /// Return only when the containers are healthy
    #[arg(long)]
    wait: bool,
    /// Fail if a container is not ready after this many seconds
    #[arg(long, value_name = "SECONDS")]
    wait_timeout: Option<u64>,
    /// Services, with those that they depend on (default: those of the enabled profiles)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn start(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let (opened, _) = project.replicas(&args.services, context)?;
    let timeout = super::up::time_limit(args.wait_timeout);
    opened
        .runner()
        .start(&project.selection(&args.services)?, args.wait, timeout)?;
    Ok(0)
}
