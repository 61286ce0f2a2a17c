//! `minictl internal firewall`: monitors run it after the firewall has changed or the resolver has
//! exited.

use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

/// Repair the host's packet filter and resolver for containers
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

/// Looks once.
pub(crate) fn mend(_: Args, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine_without_heal()?;
    // Neither repair may keep the other one from being tried.
    let restored = fabric::restore_tables(engine.networks().of_node());
    engine.networks().mend()?;
    restored.map_err(|error| Failure::of(&error))?;
    Ok(0)
}
