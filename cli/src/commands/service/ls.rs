//! `minictl service ls`.

use api::v1::ListServicesRequest;

use super::view::{ListingArgs, show};
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// List services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl service ls --filter mode=global")]
pub(crate) struct Args {
    #[command(flatten)]
    listing: ListingArgs,
}

pub(crate) fn list(args: &Args, invocation: &Invocation) -> Outcome {
    let request = ListServicesRequest::default();
    let reply = invocation.client()?.list_services(request)?;
    show(reply.services, &args.listing)
}
