//! `minictl internal resolver`: names on user-made networks.

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Resolve names for containers until the last endpoint is removed
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

/// Serves until no network needs it.
pub(crate) fn resolver(_: Args, invocation: &Invocation) -> Outcome {
    invocation.engine_without_heal()?.networks().serve_names()?;
    Ok(0)
}
