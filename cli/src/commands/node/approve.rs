//! `minictl node approve`.

use super::requests::{get, update};
use crate::failure::{Outcome, for_each, print};
use crate::invocation::Invocation;

/// Approve new workers, so that they get tasks and secrets
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: minictl node approve node4

New workers wait for this after 'minictl cluster update --approve-workers'.")]
pub(crate) struct Args {
    /// Names or IDs
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
}

pub(crate) fn approve(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    for_each(&args.nodes, |name| {
        let (node, _) = get(&client, name)?;
        if !node.pending {
            return print(&format!("Node {name} is already approved.\n"));
        }
        update(&client, &node.id, true, |_| Ok(()))?;
        print(&format!("Node {name} approved.\n"))
    })
}
