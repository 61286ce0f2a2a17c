//! `minictl follow ...`: one file per verb. `check`, `deploy` and `tags` are the work that runs
//! with no person present.

mod add;
pub(crate) mod check;
pub(crate) mod deploy;
pub(crate) mod job;
mod logs;
mod ls;
pub(crate) mod now;
mod pause;
mod preview;
mod rm;
pub(crate) mod tags;

use std::io;

use nix::sys::stat::{Mode, umask};

use crate::arguments::follow::FollowCommand;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn perform(command: FollowCommand, invocation: &Invocation) -> Outcome {
    match command {
        FollowCommand::Add(args) => add::add(&args, invocation),
        FollowCommand::Logs(args) => logs::logs(&args, invocation),
        FollowCommand::Ls(args) => ls::list(&args, invocation),
        FollowCommand::Now(args) => now::now(&args, invocation),
        FollowCommand::Pause(args) => pause::set_paused(&args.name, true, invocation),
        FollowCommand::Resume(args) => pause::set_paused(&args.name, false, invocation),
        FollowCommand::Rm(args) => rm::remove(&args, invocation),
    }
}

/// Prepares a process that the daemon has started for `git`.
fn become_background_work() {
    end_with_daemon();
    // The files of a commit are the same whatever umask the daemon has.
    umask(Mode::S_IWGRP | Mode::S_IWOTH);
    // When memory runs out, `git` must not be spared like the daemon.
    engine::reset_oom_score();
}

/// Makes this process end with the daemon that has started it, which keeps its standard input open.
/// Otherwise the check of a leader that was killed would go on beside that of the next one.
fn end_with_daemon() {
    std::thread::spawn(|| {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        std::process::exit(1);
    });
}
