//! `minictl lab partition`.

use super::args::LabArgs;
use crate::failure::Outcome;

/// Cut the network between nodes
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Partitions are cumulative; 'minictl lab heal' ends them all.

Examples:
  minictl lab partition node1               # node1 can reach no other node
  minictl lab partition node1,node2         # these two can reach only each other
  minictl lab partition node1 node2,node3   # node1 can still reach the others")]
pub(crate) struct Args {
    #[command(flatten)]
    lab: LabArgs,
    /// Nodes on one side, separated by commas
    #[arg(value_name = "NODE[,NODE]")]
    side: String,
    /// Nodes on the other side (default: all others)
    #[arg(value_name = "NODE[,NODE]")]
    other: Option<String>,
}

pub(crate) fn partition(args: Args) -> Outcome {
    let names = |text: &str| text.split(',').map(str::to_owned).collect::<Vec<_>>();
    let other = args.other.as_deref().map(names);
    let mut lab = args.lab.lab()?;
    lab.partition(&names(&args.side), other.as_deref())?;
    Ok(0)
}
