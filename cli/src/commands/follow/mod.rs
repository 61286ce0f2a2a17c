//! `minictl follow ...`: one file per verb. `check` and `tags` are the work that runs
//! with no person present.

mod add;
pub(crate) mod check;
mod logs;
mod ls;
mod now;
mod pause;
mod rm;
pub(crate) mod tags;

use crate::arguments::follow::FollowCommand;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn perform(command: FollowCommand, invocation: &Invocation) -> Outcome {
    match command {
        FollowCommand::Add(args) => add::add(args, invocation),
        FollowCommand::Logs(args) => logs::logs(&args, invocation),
        FollowCommand::Ls(args) => ls::list(&args, invocation),
        FollowCommand::Now(args) => now::now(&args, invocation),
        FollowCommand::Pause(args) => pause::set_paused(&args.name, true, invocation),
        FollowCommand::Resume(args) => pause::set_paused(&args.name, false, invocation),
        FollowCommand::Rm(args) => rm::remove(&args, invocation),
    }
}
