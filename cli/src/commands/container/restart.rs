//! `minictl restart`: stop, then start.

use super::stop::warn_of_losses;
use super::suggest::explain;
use crate::arguments::container::lifecycle::RestartArgs;
use crate::failure::{Outcome, for_each, print};
use crate::invocation::Invocation;

pub(crate) fn restart(args: RestartArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    for_each(&args.containers, |name| {
        sites::await_transfers(&engine, name, args.time, || {
            console::warn(&format!("{name} {}", safeguards::stop::AWAITS_TRANSFERS));
        });

        let losses = engine
            .containers()
            .restart(name, None, args.time)
            .map_err(explain(invocation, "restart", name))?;
        warn_of_losses(&engine, name, &losses);
        print(&format!("{name}\n"))
    })
}
