//! `minictl secret ...`: one file per verb. No verb shows the content of a secret; the managers
//! don't return it.

mod create;
pub(crate) mod inspect;
mod ls;
mod rm;

use clap::Subcommand;

use crate::failure::Outcome;
use crate::invocation::Invocation;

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

pub(crate) fn perform(command: SecretCommand, invocation: &Invocation) -> Outcome {
    match command {
        SecretCommand::Create(args) => create::create(&args, invocation),
        SecretCommand::Ls(args) => ls::list(&args, invocation),
        SecretCommand::Inspect(args) => inspect::inspect(&args, invocation),
        SecretCommand::Rm(args) => rm::remove(&args, invocation),
    }
}
