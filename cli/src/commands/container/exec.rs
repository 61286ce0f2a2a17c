//! `minictl exec`: another process in a container that runs. This program becomes `minirun exec`,
//! which relays its streams.

use std::os::unix::process::CommandExt;

use engine::{Engine, ExecSpec};

use crate::arguments::container::access::ExecArgs;
use crate::commands::container::suggest::explain;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

/// Becomes the command; returns only when that fails.
pub(crate) fn exec(mut args: ExecArgs, invocation: &Invocation) -> Outcome {
    if args.interactive && args.tty && !args.detach {
        crate::terminal::require_terminal()?;
    }
    invocation
        .caller
        .inline_variables(&mut args.env_files, &mut args.env)?;
    let command = args.container_and_command.split_off(1);
    let spec = ExecSpec {
        command,
        detach: args.detach,
        stdin: args.interactive,
        tty: args.tty,
        env: args.env,
        env_files: args.env_files,
        workdir: args.workdir,
        user: args.user,
        privileged: args.privileged,
    };
    // Checking all other containers first would take longer than the command itself.
    let engine = invocation.engine_without_heal()?;
    become_command(&engine, &args.container_and_command[0], &spec, invocation)
}

/// Becomes the command in the container; returns only when that fails.
pub(crate) fn become_command(
    engine: &Engine,
    name: &str,
    spec: &ExecSpec,
    invocation: &Invocation,
) -> Outcome {
    let mut command = engine
        .containers()
        .exec_command(name, spec)
        .map_err(explain(invocation, "exec", name))?;
    if spec.stdin && !spec.detach {
        invocation
            .caller
            .open_input(spec.tty && console::raw::stdin_is_terminal())?;
    }
    let error = command.exec();
    let minirun = engine.config().minirun.display();
    Err(Failure::new(format!("start {minirun}: {error}")))
}
