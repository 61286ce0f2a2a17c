//! `minictl internal guard-pause`: runs beside a snapshot.

use crate::context::Context;
use crate::failure::Outcome;

/// Thaw containers if the process that has frozen them dies or takes too long
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Full IDs of the containers
    ids: Vec<String>,
}

pub(crate) fn guard(args: &Args, context: &Context) -> Outcome {
    let engine = context.engine_without_heal()?;
    sys::background::ready(sys::background::nowhere()?)?;
    engine.guard_pause(&args.ids);
    Ok(0)
}
