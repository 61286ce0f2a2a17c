//! `minictl internal uplink`: connects the networks of an ordinary user to the host.

use crate::context::Context;
use crate::failure::Outcome;

/// Connect the networks of an ordinary user to the host until the last endpoint is removed
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

/// Serves until no network needs it.
pub(crate) fn uplink(_: Args, context: &Context) -> Outcome {
    context.engine_without_heal()?.serve_uplink()?;
    Ok(0)
}
