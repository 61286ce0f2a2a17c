//! `minictl internal firewall`: monitors run it after the firewall has changed or the resolver has
//! exited.

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Repair the host's packet filter and resolver for containers
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

/// Looks once.
pub(crate) fn mend(_: Args, invocation: &Invocation) -> Outcome {
    invocation.engine_without_heal()?.networks().mend()?;
    Ok(0)
}
