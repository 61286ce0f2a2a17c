//! `minictl secret ...`: one file per verb. No verb shows the content of a secret; the managers
//! don't return it.

mod create;
pub(crate) mod inspect;
mod ls;
mod rm;

use clap::Subcommand;

use crate::context::Context;
use crate::failure::Outcome;

/// Manage secrets
#[derive(Debug, Subcommand)]
pub(crate) enum SecretCommand {
    Create(create::Args),
    #[command(visible_alias = "list")]
    Ls(ls::Args),
    Inspect(inspect::Args),
    #[command(visible_alias = "remove")]
    Rm(rm::Args),
}

pub(crate) fn perform(command: SecretCommand, context: &Context) -> Outcome {
    match command {
        SecretCommand::Create(args) => create::create(&args, context),
        SecretCommand::Ls(args) => ls::list(&args, context),
        SecretCommand::Inspect(args) => inspect::inspect(&args, context),
        SecretCommand::Rm(args) => rm::remove(&args, context),
    }
}
