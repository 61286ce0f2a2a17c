//! `minictl follow ...`: one file per verb. `check`, `deploy` and `tags` are the work that runs
//! with no person present.

mod add;
mod background;
pub(crate) mod check;
pub(crate) mod deploy;
pub(crate) mod job;

mod ls;
pub(crate) mod now;
mod pause;
mod preview;
mod rm;
pub(crate) mod tags;

use crate::arguments::follow::FollowCommand;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn perform(command: FollowCommand, invocation: &Invocation) -> Outcome {
    match command {
        FollowCommand::Add(args) => add::add(&args, invocation),

        FollowCommand::Ls(args) => ls::list(&args, invocation),
        FollowCommand::Now(args) => now::now(&args, invocation),
        FollowCommand::Pause(args) => pause::set_paused(&args.name, true, invocation),
        FollowCommand::Resume(args) => pause::set_paused(&args.name, false, invocation),
        FollowCommand::Rm(args) => rm::remove(&args, invocation),
    }
}
