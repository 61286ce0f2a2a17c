//! `minictl internal forward-log`: runs beside a container with the driver journald or syslog.

use crate::context::Context;
use crate::failure::Outcome;

/// Send the log of a container to its receiver until the container has exited
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Full ID of the container
    id: String,
}

pub(crate) fn forward(args: &Args, context: &Context) -> Outcome {
    context.engine_without_heal()?.forward_log(&args.id)?;
    Ok(0)
}
