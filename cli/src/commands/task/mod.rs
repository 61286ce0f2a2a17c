//! Tasks, the single attempts to run a service's containers: one file per verb.

pub(crate) mod inspect;
mod ls;
pub(crate) mod stats;
pub(crate) mod view;

use clap::Subcommand;

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Manage tasks
#[derive(Debug, Subcommand)]
pub(crate) enum TaskCommand {
    #[command(visible_aliases = ["ps", "list"])]
    Ls(ls::Args),
    Inspect(inspect::Args),
}

pub(crate) fn perform(command: TaskCommand, invocation: &Invocation) -> Outcome {
    match command {
        TaskCommand::Ls(args) => ls::list(&args, invocation),
        TaskCommand::Inspect(args) => inspect::inspect(&args, invocation),
    }
}
