//! `minictl internal guard-pause`: runs beside a snapshot.

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Thaw containers if the process that has frozen them dies or takes too long
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Full IDs of the containers
    ids: Vec<String>,
}

pub(crate) fn guard(args: &Args, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine_without_heal()?;
    sys::background::ready(sys::background::nowhere()?)?;
    engine.copies().guard_pause(&args.ids);
    Ok(0)
}
