//! `minictl restart`: stop, then start.

use super::stop::warn_of_loss;
use super::suggest::explain;
use crate::arguments::container::lifecycle::RestartArgs;
use crate::failure::{Outcome, for_each, print};
use crate::invocation::Invocation;

pub(crate) fn restart(args: RestartArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    for_each(&args.containers, |name| {
        let loss = engine
            .containers()
            .restart(name, None, args.time)
            .map_err(explain(invocation, "restart", name))?;
        warn_of_loss(&engine, name, loss);
        print(&format!("{name}\n"))
    })
}
