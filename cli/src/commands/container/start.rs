//! `minictl start`: containers that were created or have ended.

use console::print_error;
use engine::Stdio;

use crate::arguments::container::lifecycle::StartArgs;
use crate::commands::container::foreground::{self, Foreground};
use crate::commands::container::suggest::explain;
use crate::failure::{Failure, Outcome, for_each, print};
use crate::invocation::Invocation;

/// Starts each and prints its name, or stays with the only one.
pub(crate) fn start(args: StartArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    if !args.attach && !args.interactive {
        return for_each(&args.containers, |name| {
            let started = engine
                .containers()
                .start(name, Stdio::Detached)
                .map_err(explain(invocation, "start", name))?;
            started
                .warnings
                .iter()
                .for_each(|warning| print_error(warning));
            print(&format!("{name}\n"))
        });
    }
    let [name] = args.containers.as_slice() else {
        return Err(Failure::new(
            "only one container can be started with -a or -i at a time",
        ));
    };
    let container = engine
        .containers()
        .get(name)
        .map_err(explain(invocation, "start", name))?;
    let stdin = args.interactive && container.record.process.stdin;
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
        proxy_signals: true,
    };
    foreground::start(&engine, container.id(), foreground)
}
