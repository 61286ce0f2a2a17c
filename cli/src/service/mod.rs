//! Services: one file per verb.

mod abort;
mod create;
mod exec;
pub(crate) mod inspect;
pub(crate) mod logs;
mod ls;
mod move_slot;
mod promote;
mod ps;
mod requests;
mod rm;
mod rollback;
mod scale;
pub(crate) mod spec;
mod stats;
mod suggest;
mod update;
pub(crate) mod view;

use clap::Subcommand;

use crate::context::Context;
use crate::failure::Outcome;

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
    Promote(promote::Args),
    Abort(abort::Args),
    #[command(visible_alias = "remove")]
    Rm(rm::Args),
    Exec(exec::Args),
}

pub(crate) fn perform(command: ServiceCommand, context: &Context) -> Outcome {
    match command {
        ServiceCommand::Create(args) => create::create(&args, context),
        ServiceCommand::Update(args) => update::update(&args, context),
        ServiceCommand::Ls(args) => ls::list(&args, context),
        ServiceCommand::Ps(args) => ps::list(&args, context),
        ServiceCommand::Inspect(args) => inspect::inspect(&args, context),
        ServiceCommand::Logs(args) => logs::logs(&args, context),
        ServiceCommand::Stats(args) => stats::stats(&args, context),
        ServiceCommand::Scale(args) => scale::scale(&args, context),
        ServiceCommand::Move(args) => move_slot::move_slot(&args, context),
        ServiceCommand::Rollback(args) => rollback::roll_back(&args, context),
        ServiceCommand::Promote(args) => promote::promote(&args, context),
        ServiceCommand::Abort(args) => abort::abort(&args, context),
        ServiceCommand::Rm(args) => rm::remove(&args, context),
        ServiceCommand::Exec(args) => exec::exec(args, context),
    }
}
