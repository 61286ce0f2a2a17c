//! `minictl kill`: a signal to the first process.

use super::each::at_once;
use crate::arguments::container::lifecycle::KillArgs;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn kill(args: KillArgs, invocation: &Invocation) -> Outcome {
    at_once(invocation, "stop", &args.containers, |engine, name| {
        engine
            .containers()
            .kill(name, Some(&args.signal))
            .map(|()| true)
    })
}
