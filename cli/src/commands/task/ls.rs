//! `minictl task ls`.

use super::view::{ListingArgs, show, tasks};
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// List tasks
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl task ls --filter desired-state=running")]
pub(crate) struct Args {
    /// Show only tasks of this service
    #[arg(
        long,
        value_name = "SERVICE",
        default_value = "",
        hide_default_value = true
    )]
    service: String,
    /// Show only tasks of this stack
    #[arg(
        long,
        value_name = "STACK",
        default_value = "",
        hide_default_value = true
    )]
    stack: String,
    /// Show only tasks on this node
    #[arg(
        long,
        value_name = "NODE",
        default_value = "",
        hide_default_value = true
    )]
    node: String,
    #[command(flatten)]
    listing: ListingArgs,
}

pub(crate) fn list(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    let found = tasks(&client, &args.node, &args.service, &args.stack)?;
    show(found, &args.listing)
}
