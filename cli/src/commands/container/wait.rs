//! `minictl wait`: exit codes, when they are known.

use super::suggest::explain;
use crate::arguments::container::lifecycle::WaitArgs;
use crate::failure::{Outcome, for_each, print};
use crate::invocation::Invocation;

pub(crate) fn wait(args: WaitArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    for_each(&args.containers, |name| {
        let status = engine
            .containers()
            .wait(name)
            .map_err(explain(invocation, "wait", name))?;
        print(&format!("{}\n", status.exit_code))
    })
}
