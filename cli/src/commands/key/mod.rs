//! `minictl key ...`: one file per verb.

pub(crate) mod create;
mod ls;
mod rm;

use clap::Subcommand;

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Manage deploy keys
#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    Create(create::Args),
    #[command(visible_alias = "list")]
    Ls(ls::Args),
    #[command(visible_alias = "remove")]
    Rm(rm::Args),
}

pub(crate) fn perform(command: KeyCommand, invocation: &Invocation) -> Outcome {
    match command {
        KeyCommand::Create(args) => create::create(args, invocation),
        KeyCommand::Ls(args) => ls::list(&args, invocation),
        KeyCommand::Rm(args) => rm::remove(&args, invocation),
    }
}
