//! `minictl unpause`: out of the freezer.

use super::suggest::explain;
use crate::arguments::container::lifecycle::UnpauseArgs;
use crate::failure::{Outcome, for_each, print};
use crate::invocation::Invocation;

pub(crate) fn unpause(args: UnpauseArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    for_each(&args.containers, |name| {
        engine
            .containers()
            .unpause(name)
            .map_err(explain(invocation, "start", name))?;
        print(&format!("{name}\n"))
    })
}
