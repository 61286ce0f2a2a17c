//! `minictl compose exec`.

use std::io::{IsTerminal, stdout};

use console::raw::stdin_is_terminal;
use engine::ExecSpec;

use crate::arguments::compose::containers::{ExecArgs, ProcessArgs};
use crate::commands::compose::source::ProjectSource;
use crate::commands::container::exec::become_command;
use crate::failure::Outcome;
use crate::invocation::Invocation;

impl ProcessArgs {
    pub(super) fn has_stdin(&self) -> bool {
        self.interactive && !self.detach
    }

    pub(super) fn has_tty(&self) -> bool {
        !self.no_tty && !self.detach && stdin_is_terminal() && stdout().is_terminal()
    }
}

pub(super) fn exec(
    mut args: ExecArgs,
    project: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    project.fill_in(&mut args.process.env)?;
    let process = args.process;
    let spec = ExecSpec {
        command: args.service_and_command.split_off(1),
        detach: process.detach,
        stdin: process.has_stdin(),
        tty: process.has_tty(),
        env: process.env,
        workdir: process.workdir,
        user: process.user,
        privileged: args.privileged,
        ..ExecSpec::default()
    };
    let (opened, container) =
        project.running(&args.service_and_command[0], args.index, invocation)?;
    become_command(&opened.engine, container.name(), &spec, invocation)
}
