//! `minictl internal health`: the monitor runs it when the health of its container has changed.

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Record an event for the new health status of a container
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Full ID of the container
    id: String,
    /// The new status
    status: String,
}

pub(crate) fn record(args: &Args, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine_without_heal()?;
    engine.containers().record_health(&args.id, &args.status)?;
    Ok(0)
}
