//! Configuration files that the cluster keeps: one file per verb.

mod create;
pub(crate) mod inspect;
mod ls;
mod rm;

use clap::Subcommand;

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Manage configs
#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    Create(create::Args),
    #[command(visible_alias = "list")]
    Ls(ls::Args),
    Inspect(inspect::Args),
    #[command(visible_alias = "remove")]
    Rm(rm::Args),
}

pub(crate) fn perform(command: ConfigCommand, invocation: &Invocation) -> Outcome {
    match command {
        ConfigCommand::Create(args) => create::create(&args, invocation),
        ConfigCommand::Ls(args) => ls::list(&args, invocation),
        ConfigCommand::Inspect(args) => inspect::inspect(&args, invocation),
        ConfigCommand::Rm(args) => rm::remove(&args, invocation),
    }
}
