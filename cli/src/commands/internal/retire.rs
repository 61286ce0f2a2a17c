//! `minictl internal retire`: the engine starts it for a container that `up` has left running.

use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

/// Stop a replaced container when its work is done, or its time in reserve is over
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The ID of the container
    id: String,
}

pub(crate) fn retire(args: &Args, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine_without_heal()?;
    let finish = || project::finish_retirement(&engine, &args.id).map_err(Box::new);
    let result = engine.containers().attend_retirement(&args.id, finish)?;
    result.transpose().map_err(|error| Failure::of(&error))?;
    Ok(0)
}
