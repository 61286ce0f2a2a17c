//! `minictl compose stats`.

use super::source::ProjectArgs;
use crate::container::stats::{StatsArgs, show};
use crate::context::Context;
use crate::failure::Outcome;

/// Show a live stream of the resource usage of services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose stats --no-stream db")]
pub(crate) struct Args {
    #[command(flatten)]
    options: StatsArgs,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn stats(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let (opened, _) = project.replicas(&args.services, context)?;
    let list = || {
        let mut containers = opened.runner().replicas(&args.services)?;
        containers.retain(|one| args.options.all || one.is_alive());
        Ok(containers)
    };
    show(&opened.engine, &args.options, list, false)
}
