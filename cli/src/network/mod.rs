//! Networks: one file per verb.

pub(crate) mod cluster;
pub(crate) mod connect;
pub(crate) mod create;
pub(crate) mod disconnect;
pub(crate) mod inspect;
pub(crate) mod ls;
mod members;
pub(crate) mod prune;
pub(crate) mod rm;

use clap::Subcommand;

use crate::context::Context;
use crate::failure::Outcome;

/// Manage networks
#[derive(Debug, Subcommand)]
pub(crate) enum NetworkCommand {
    #[command(visible_alias = "list")]
    Ls(ls::Args),
    Create(create::Args),
    Connect(connect::Args),
    Disconnect(disconnect::Args),
    #[command(visible_alias = "remove")]
    Rm(rm::Args),
    Inspect(inspect::Args),
    Prune(prune::Args),
}

pub(crate) fn perform(command: NetworkCommand, context: &Context) -> Outcome {
    match command {
        NetworkCommand::Ls(args) => ls::list(args, context),
        NetworkCommand::Create(args) => create::create(args, context),
        NetworkCommand::Connect(args) => connect::connect(args, context),
        NetworkCommand::Disconnect(args) => disconnect::disconnect(args, context),
        NetworkCommand::Rm(args) => rm::remove(args, context),
        NetworkCommand::Inspect(args) => inspect::inspect(args, context),
        NetworkCommand::Prune(args) => prune::prune(args, context),
    }
}
