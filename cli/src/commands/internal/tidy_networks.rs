//! `minictl internal tidy-networks`: executed by the process that kept the network of an exited
//! container.

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Remove unused networks of containers that have exited
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

/// Takes links, addresses and bridges away that nobody needs any more.
pub(crate) fn tidy(_: Args, invocation: &Invocation) -> Outcome {
    invocation.engine_without_heal()?.networks().tidy()?;
    Ok(0)
}
