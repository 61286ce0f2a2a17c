//! `minictl internal uplink`: connects the networks of an ordinary user to the host.

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Connect the networks of an ordinary user to the host until the last endpoint is removed
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

/// Serves until no network needs it.
pub(crate) fn uplink(_: Args, invocation: &Invocation) -> Outcome {
    invocation
        .engine_without_heal()?
        .networks()
        .serve_uplink()?;
    Ok(0)
}
