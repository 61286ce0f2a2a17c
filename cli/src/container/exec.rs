//! `minictl exec`: another process in a container that runs. This program becomes `minirun exec`,
//! which relays its streams.

use std::os::unix::process::CommandExt;
use std::path::PathBuf;

use clap::ArgAction;
use engine::{Engine, ExecSpec};

use crate::container::suggest::explain;
use crate::context::Context;
use crate::failure::{Failure, Outcome};

/// Run a command in a running container
#[derive(Debug, clap::Args)]
#[command(
    disable_help_flag = true,
    override_usage = "minictl exec [OPTIONS] CONTAINER COMMAND [ARG...]",
    after_help = "Example: minictl exec -it web sh"
)]
pub(crate) struct Args {
    /// Run the command in the background
    #[arg(short, long)]
    pub(crate) detach: bool,
    /// Keep standard input open
    #[arg(short, long)]
    pub(crate) interactive: bool,
    /// Allocate a terminal
    #[arg(short, long)]
    pub(crate) tty: bool,
    /// Set an environment variable: NAME=VALUE, or NAME to pass on its current value
    #[arg(short, long = "env", value_name = "ENV")]
    pub(crate) env: Vec<String>,
    /// Read environment variables from a file
    #[arg(long = "env-file", value_name = "FILE")]
    pub(crate) env_files: Vec<PathBuf>,
    /// Set the working directory
    #[arg(short, long, value_name = "DIR")]
    pub(crate) workdir: Option<String>,
    /// Run as this user: name or UID, optionally with :group or :GID
    #[arg(short, long, value_name = "USER[:GROUP]")]
    pub(crate) user: Option<String>,
    /// Give the command all capabilities
    #[arg(long)]
    pub(crate) privileged: bool,
    /// Container, then the command and its arguments
    #[arg(required = true, num_args = 2.., trailing_var_arg = true, value_names = ["CONTAINER", "COMMAND"], hide = true)]
    pub(crate) container_and_command: Vec<String>,
    /// Print help
    #[arg(long, action = ArgAction::Help)]
    help: Option<bool>,
}

/// Becomes the command; returns only when that fails.
pub(crate) fn exec(mut args: Args, context: &Context) -> Outcome {
    if args.interactive && args.tty && !args.detach {
        crate::terminal::require_terminal()?;
    }
    crate::caller::inputs::inline_variables(&mut args.env_files, &mut args.env)?;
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
    let engine = context.engine_without_heal()?;
    become_command(&engine, &args.container_and_command[0], &spec, context)
}

/// Becomes the command in the container; returns only when that fails.
pub(crate) fn become_command(
    engine: &Engine,
    name: &str,
    spec: &ExecSpec,
    context: &Context,
) -> Outcome {
    let mut command = engine
        .exec_command(name, spec)
        .map_err(explain(context, "exec", name))?;
    if spec.stdin && !spec.detach {
        crate::caller::open_input(spec.tty && crate::terminal::raw::stdin_is_terminal())?;
    }
    let error = command.exec();
    let minirun = engine.config().minirun.display();
    Err(Failure::new(format!("start {minirun}: {error}")))
}
