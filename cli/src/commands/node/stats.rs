//! `minictl node stats`.

use super::requests::get;
use crate::commands::task::stats::{ClusterStats, OF_NODES, StatsArgs, watch};
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

/// Show a live stream of the resource usage of tasks, per node
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl node stats
  minictl node stats --no-stream node2")]
pub(crate) struct Args {
    #[command(flatten)]
    stats: StatsArgs,
    /// Names or IDs (default: all nodes); 'self' is this host's node
    #[arg(value_name = "NODE")]
    nodes: Vec<String>,
}

pub(crate) fn stats(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    let ids = args.nodes.iter().map(|name| Ok(get(&client, name)?.0.id));
    let ids = ids.collect::<Result<Vec<_>, Failure>>()?;
    let rows = |known: &ClusterStats, full| known.of_nodes(&ids, full);
    watch(&args.stats, &OF_NODES, rows, &client)
}
