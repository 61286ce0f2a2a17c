//! `minictl stop`: the stop signal, then SIGKILL when the time is over.

use super::each::at_once;
use crate::arguments::container::lifecycle::StopArgs;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn stop(args: StopArgs, invocation: &Invocation) -> Outcome {
    at_once(invocation, "stop", &args.containers, |engine, name| {
        engine.containers().stop(name, args.time).map(|()| true)
    })
}
