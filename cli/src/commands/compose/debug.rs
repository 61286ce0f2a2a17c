//! `minictl debug`.

use std::io::{IsTerminal, stdout};

use api::v1::ExecSpec;
use console::print_stderr;
use console::raw::stdin_is_terminal;
use engine::DebugSpec;

use super::replica::{self, Replica};
use crate::arguments::everyday::DebugArgs;
use crate::commands::container::debug::run_beside;
use crate::commands::service::exec::{run_session, window};
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn debug(args: DebugArgs, invocation: &Invocation) -> Outcome {
    let replica = replica::find(&args.replica, invocation)?;
    let tty = stdin_is_terminal() && stdout().is_terminal();
    if args.command.is_empty() {
        let name = &args.replica.name;
        print_stderr(&format!("The files of {name} are in /proc/1/root.\n"));
    }

    match replica {
        Replica::Task(stack, task) => {
            let spec = ExecSpec {
                task,
                command: args.command,
                debug_image: args.image,
                tty,
                stdin: true,
                size: window().filter(|_| tty),
                ..ExecSpec::default()
            };
            run_session(stack.client(), spec, None, &invocation.caller)
        }
        Replica::Container(engine, id) => {
            let spec = DebugSpec {
                image: args.image,
                command: args.command,
                tty,
            };
            run_beside(&engine, &id, spec, invocation)
        }
    }
}
