//! The machines of a cluster: one file per verb.

mod add;
mod approve;
mod demote;
mod drain;
pub(crate) mod evacuation;
pub(crate) mod inspect;
mod ls;
mod promote;
mod ps;
pub(crate) mod requests;
pub(crate) mod rm;
mod role;
mod stats;
mod update;

use clap::Subcommand;

use crate::context::Context;
use crate::failure::Outcome;

/// Manage nodes
#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    #[command(visible_alias = "list")]
    Ls(ls::Args),
    Add(add::Args),
    Ps(ps::Args),
    Inspect(inspect::Args),
    Stats(stats::Args),
    Update(update::Args),
    Drain(drain::Args),
    Approve(approve::Args),
    Promote(promote::Args),
    Demote(demote::Args),
    #[command(visible_alias = "remove")]
    Rm(rm::Args),
}

pub(crate) fn perform(command: NodeCommand, context: &Context) -> Outcome {
    match command {
        NodeCommand::Ls(args) => ls::list(&args, context),
        NodeCommand::Add(args) => add::add(&args, context),
        NodeCommand::Ps(args) => ps::list(&args, context),
        NodeCommand::Inspect(args) => inspect::inspect(&args, context),
        NodeCommand::Stats(args) => stats::stats(&args, context),
        NodeCommand::Update(args) => update::update(&args, context),
        NodeCommand::Drain(args) => drain::drain(args, context),
        NodeCommand::Approve(args) => approve::approve(&args, context),
        NodeCommand::Promote(args) => promote::promote(&args, context),
        NodeCommand::Demote(args) => demote::demote(&args, context),
        NodeCommand::Rm(args) => rm::remove(&args, context),
    }
}
