//! `minictl service stats`.

use super::requests::get;
use crate::commands::task::stats::{ClusterStats, OF_TASKS, StatsArgs, watch};
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

/// Show a live stream of the resource usage of tasks, on all nodes
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl service stats
  minictl service stats --no-stream web")]
pub(crate) struct Args {
    #[command(flatten)]
    stats: StatsArgs,
    /// Names or IDs (default: all services)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(crate) fn stats(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    let ids = args
        .services
        .iter()
        .map(|name| Ok(get(&client, name)?.0.id));
    let ids = ids.collect::<Result<Vec<_>, Failure>>()?;
    let rows = |known: &ClusterStats, full| known.of_services(&ids, full);
    watch(&args.stats, &OF_TASKS, rows, &client)
}
