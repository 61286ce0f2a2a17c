//! `minictl internal heal`: the watchdog of a monitor executes it when the monitor was killed.

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Clean up after killed monitors, and restart their containers if their policies say so
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

pub(crate) fn heal(_: Args, invocation: &Invocation) -> Outcome {
    invocation.engine_without_heal()?.heal_after_monitor()?;
    Ok(0)
}
