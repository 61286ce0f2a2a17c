//! `minictl node drain`.

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Move all tasks and their volumes to other nodes, and wait for that
///
/// The node gets no new tasks until `node update --availability active`. Volumes that no service
/// uses stay on it.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl node drain node2")]
pub(crate) struct Args {
    /// Name or ID; 'self' is this host's node
    #[arg(value_name = "NODE")]
    node: String,
}

pub(crate) fn drain(args: Args, invocation: &Invocation) -> Outcome {
    super::update::update(&super::update::Args::draining(args.node), invocation)
}
