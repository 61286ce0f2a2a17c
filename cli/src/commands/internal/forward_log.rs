//! `minictl internal forward-log`: runs beside a container with the driver journald or syslog.

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Send the log of a container to its receiver until the container has exited
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Full ID of the container
    id: String,
}

pub(crate) fn forward(args: &Args, invocation: &Invocation) -> Outcome {
    invocation.engine_without_heal()?.logs().forward(&args.id)?;
    Ok(0)
}
