//! `minictl internal cleanup`: the monitor executes it after its container has exited.

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Clean up after a container that has exited, and restart it if its policy says so
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Full ID of the container
    id: String,
}

/// Takes network, lease and record down.
pub(crate) fn cleanup(args: Args, invocation: &Invocation) -> Outcome {
    invocation
        .engine_without_heal()?
        .containers()
        .cleanup(&args.id)?;
    Ok(0)
}
