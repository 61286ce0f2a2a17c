//! `minictl internal finish`: runs beside a command that stops or restarts a container.

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Finish an operation on a container if the command that has begun it dies
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of the operation
    name: String,
}

pub(crate) fn finish(args: &Args, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine_without_heal()?;
    engine.containers().finish_operation(&args.name)?;
    Ok(0)
}
