//! `minictl attach`: this terminal, to a container that already runs.

use crate::arguments::container::access::AttachArgs;
use crate::commands::container::foreground::{self, Foreground};
use crate::commands::container::suggest::explain;
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Stays with the container until it ends or we leave.
pub(crate) fn attach(args: AttachArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    let container = engine.containers().get(&args.container).map_err(explain(
        invocation,
        "attach",
        &args.container,
    ))?;
    let stdin = container.record.process.stdin && !args.no_stdin;
    if stdin && container.record.process.tty {
        crate::terminal::require_terminal()?;
    }
    let foreground = Foreground {
        caller: invocation.caller.clone(),
        stdin,
        stdout: true,
        stderr: true,
        tty: container.record.process.tty,
        detach_keys: args.detach_keys,
        proxy_signals: args.proxy_signals,
    };
    foreground::attach(&engine, container.id(), foreground)
}
