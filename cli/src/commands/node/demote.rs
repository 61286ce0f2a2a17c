//! `minictl node demote`.

use model::NodeRole;

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Demote managers to workers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl node demote node2")]
pub(crate) struct Args {
    /// Names or IDs
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
}

pub(crate) fn demote(args: &Args, invocation: &Invocation) -> Outcome {
    super::requests::give_role(
        invocation,
        &args.nodes,
        NodeRole::Worker,
        "is already a worker.",
        "demoted in the cluster.",
    )
}
