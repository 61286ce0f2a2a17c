//! `minictl pause`: the freezer.

use super::suggest::explain;
use crate::arguments::container::lifecycle::PauseArgs;
use crate::failure::{Outcome, for_each, print};
use crate::invocation::Invocation;

pub(crate) fn pause(args: PauseArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    for_each(&args.containers, |name| {
        engine
            .containers()
            .pause(name)
            .map_err(explain(invocation, "stop", name))?;
        print(&format!("{name}\n"))
    })
}
