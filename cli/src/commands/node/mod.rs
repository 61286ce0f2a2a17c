//! The machines of a cluster: one file per verb.

mod add;
mod approve;
mod demote;
mod drain;
mod evacuation;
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

use crate::failure::Outcome;
use crate::invocation::Invocation;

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

pub(crate) fn perform(command: NodeCommand, invocation: &Invocation) -> Outcome {
    match command {
        NodeCommand::Ls(args) => ls::list(&args, invocation),
        NodeCommand::Add(args) => add::add(&args, invocation),
        NodeCommand::Ps(args) => ps::list(&args, invocation),
        NodeCommand::Inspect(args) => inspect::inspect(&args, invocation),
        NodeCommand::Stats(args) => stats::stats(&args, invocation),
        NodeCommand::Update(args) => update::update(&args, invocation),
        NodeCommand::Drain(args) => drain::drain(args, invocation),
        NodeCommand::Approve(args) => approve::approve(&args, invocation),
        NodeCommand::Promote(args) => promote::promote(&args, invocation),
        NodeCommand::Demote(args) => demote::demote(&args, invocation),
        NodeCommand::Rm(args) => rm::remove(&args, invocation),
    }
}
