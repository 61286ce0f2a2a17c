//! `minictl node promote`.

use model::NodeRole;

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Promote workers to managers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl node promote node2")]
pub(crate) struct Args {
    /// Names or IDs
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
}

pub(crate) fn promote(args: &Args, invocation: &Invocation) -> Outcome {
    super::requests::give_role(
        invocation,
        &args.nodes,
        NodeRole::Manager,
        "is already a manager.",
        "promoted to a manager in the cluster.",
    )
}
