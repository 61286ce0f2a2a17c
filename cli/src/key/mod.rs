//! `minictl key ...`: one file per verb.

mod create;
mod ls;
mod rm;

use clap::Subcommand;

use crate::context::Context;
use crate::failure::Outcome;

/// Manage deploy keys
#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    Create(create::Args),
    #[command(visible_alias = "list")]
    Ls(ls::Args),
    #[command(visible_alias = "remove")]
    Rm(rm::Args),
}

pub(crate) fn perform(command: KeyCommand, context: &Context) -> Outcome {
    match command {
        KeyCommand::Create(args) => create::create(args, context),
        KeyCommand::Ls(args) => ls::list(&args, context),
        KeyCommand::Rm(args) => rm::remove(&args, context),
    }
}
