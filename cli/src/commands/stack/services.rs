//! `minictl stack services`.

use super::get;
use crate::commands::service::view::{ListingArgs, show};
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// List the services of a stack
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl stack services blog")]
pub(crate) struct Args {
    #[command(flatten)]
    listing: ListingArgs,
    /// Name of the stack
    #[arg(value_name = "STACK")]
    stack: String,
}

pub(crate) fn list(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    show(get(&client, &args.stack)?.services, &args.listing)
}
