//! `minictl lab kill`.

use super::args::{LabArgs, for_nodes};
use crate::failure::Outcome;

/// Kill the daemons of nodes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl lab kill node2")]
pub(crate) struct Args {
    #[command(flatten)]
    lab: LabArgs,
    /// Names of the nodes
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
}

/// Kills the daemons of the nodes. Containers keep running.
pub(crate) fn kill(args: Args) -> Outcome {
    for_nodes(&args.lab, &args.nodes, |lab, node| lab.kill(node))
}
