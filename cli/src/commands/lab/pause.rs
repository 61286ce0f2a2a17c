//! `minictl lab pause`.

use super::args::{LabArgs, for_nodes};
use crate::failure::Outcome;

/// Pause the daemons of nodes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl lab pause node2")]
pub(crate) struct Args {
    #[command(flatten)]
    lab: LabArgs,
    /// Names of the nodes
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
}

pub(crate) fn pause(args: Args) -> Outcome {
    for_nodes(&args.lab, &args.nodes, |lab, node| lab.pause(node))
}
