//! Services: one file per verb.

mod approve;
mod cancel;
mod create;
pub(crate) mod exec;
pub(crate) mod inspect;
pub(crate) mod logs;
mod ls;
mod move_slot;
mod ps;
pub(crate) mod requests;
mod rm;
mod rollback;
pub(crate) mod scale;
pub(crate) mod spec;
mod stats;
mod suggest;
mod update;
pub(crate) mod view;

use clap::Subcommand;

use crate::arguments::reach::Reach;
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Manage services
#[derive(Debug, Subcommand)]
pub(crate) enum ServiceCommand {
    Create(Box<create::Args>),
    Update(Box<update::Args>),
    #[command(visible_alias = "list")]
    Ls(ls::Args),
    Ps(ps::Args),
    Inspect(inspect::Args),
    Logs(logs::Args),
    Stats(stats::Args),
    Scale(scale::Args),
    Move(move_slot::Args),
    Rollback(rollback::Args),
    Approve(approve::Args),
    Cancel(cancel::Args),
    #[command(visible_alias = "remove")]
    Rm(rm::Args),
    Exec(exec::Args),
}

impl ServiceCommand {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        match self {
            Self::Create(args) => args.reach(),
            Self::Update(args) => args.reach(),
            Self::Ls(_)
            | Self::Ps(_)
            | Self::Inspect(_)
            | Self::Logs(_)
            | Self::Stats(_)
            | Self::Scale(_)
            | Self::Move(_)
            | Self::Rollback(_)
            | Self::Approve(_)
            | Self::Cancel(_)
            | Self::Rm(_)
            | Self::Exec(_) => Reach::cluster(),
        }
    }
}

pub(crate) fn perform(command: ServiceCommand, invocation: &Invocation) -> Outcome {
    match command {
        ServiceCommand::Create(args) => create::create(&args, invocation),
        ServiceCommand::Update(args) => update::update(&args, invocation),
        ServiceCommand::Ls(args) => ls::list(&args, invocation),
        ServiceCommand::Ps(args) => ps::list(&args, invocation),
        ServiceCommand::Inspect(args) => inspect::inspect(&args, invocation),
        ServiceCommand::Logs(args) => logs::logs(&args, invocation),
        ServiceCommand::Stats(args) => stats::stats(&args, invocation),
        ServiceCommand::Scale(args) => scale::scale(&args, invocation),
        ServiceCommand::Move(args) => move_slot::move_slot(&args, invocation),
        ServiceCommand::Rollback(args) => rollback::roll_back(&args, invocation),
        ServiceCommand::Approve(args) => approve::approve(&args, invocation),
        ServiceCommand::Cancel(args) => cancel::cancel(&args, invocation),
        ServiceCommand::Rm(args) => rm::remove(&args, invocation),
        ServiceCommand::Exec(args) => exec::exec(args, invocation),
    }
}
