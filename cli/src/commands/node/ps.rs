//! `minictl node ps`.

use super::requests::{SELF, get};
use crate::commands::task::view::{ListingArgs, show_all, tasks};
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// List the tasks on nodes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl node ps node2")]
pub(crate) struct Args {
    #[command(flatten)]
    listing: ListingArgs,
    /// Names or IDs; 'self' is this host's node
    #[arg(value_name = "NODE", default_value = SELF)]
    nodes: Vec<String>,
}

pub(crate) fn list(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    show_all(&args.nodes, &args.listing, |name| {
        let (node, _) = get(&client, name)?;
        tasks(&client, &node.id, "", "")
    })
}
