//! `minictl internal firewall`: monitors run it after the firewall has changed or the resolver has
//! exited.

use crate::context::Context;
use crate::failure::Outcome;

/// Repair the host's packet filter and resolver for containers
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

/// Looks once.
pub(crate) fn mend(_: Args, context: &Context) -> Outcome {
    context.engine_without_heal()?.mend_networks()?;
    Ok(0)
}
