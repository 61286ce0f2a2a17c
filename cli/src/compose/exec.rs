//! `minictl compose exec`.

use std::io::{IsTerminal, stdout};

use clap::ArgAction;
use engine::ExecSpec;

use super::source::ProjectArgs;
use crate::container::exec::become_command;
use crate::context::Context;
use crate::failure::Outcome;
use crate::terminal::raw::stdin_is_terminal;

/// Run a command in a running container of a service
#[derive(Debug, clap::Args)]
#[command(
    override_usage = "minictl compose exec [OPTIONS] SERVICE COMMAND [ARG...]",
    after_help = "Example: minictl compose exec db psql -U app"
)]
pub(crate) struct Args {
    #[command(flatten)]
    process: ProcessArgs,
    /// Use the container with this number (default: the first that runs)
    #[arg(long, value_name = "NUMBER")]
    index: Option<u64>,
    /// Give the command all capabilities
    #[arg(long)]
    privileged: bool,
    /// Service, then the command and its arguments
    #[arg(required = true, num_args = 2.., trailing_var_arg = true, value_names = ["SERVICE", "COMMAND"], hide = true)]
    service_and_command: Vec<String>,
}

/// The options of `exec` and `run`.
#[derive(Debug, clap::Args)]
pub(super) struct ProcessArgs {
    /// Run in the background
    #[arg(short, long)]
    pub(super) detach: bool,
    /// Don't allocate a terminal (default: allocate one if there is one)
    #[arg(short = 'T', long, alias = "no-TTY")]
    no_tty: bool,
    /// Allocate a terminal if there is one; this is the default
    #[arg(short, long, hide = true, overrides_with = "no_tty")]
    tty: bool,
    /// Pass on standard input
    #[arg(short, long, value_name = "BOOL", default_value = "true", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", action = ArgAction::Set, hide_possible_values = true)]
    pub(super) interactive: bool,
    /// Set an environment variable: NAME=VALUE, or NAME to pass on its current value
    #[arg(short, long, value_name = "ENV")]
    pub(super) env: Vec<String>,
    /// Set the working directory
    #[arg(short, long, value_name = "DIR")]
    pub(super) workdir: Option<String>,
    /// Run as this user: name or UID, optionally with :group or :GID
    #[arg(short, long, value_name = "USER[:GROUP]")]
    pub(super) user: Option<String>,
}

impl ProcessArgs {
    pub(super) fn has_stdin(&self) -> bool {
        self.interactive && !self.detach
    }

    pub(super) fn has_tty(&self) -> bool {
        !self.no_tty && !self.detach && stdin_is_terminal() && stdout().is_terminal()
    }
}

pub(super) fn exec(mut args: Args, project: &ProjectArgs, context: &Context) -> Outcome {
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
    let (opened, container) = project.running(&args.service_and_command[0], args.index, context)?;
    become_command(&opened.engine, container.name(), &spec, context)
}
