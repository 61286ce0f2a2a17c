//! Sets up the processes that the daemon starts for followed branches and tags.

use std::io;

use nix::sys::stat::{Mode, umask};

/// Prepares a process that the daemon has started for `git`.
pub(super) fn become_background_work() {
    end_with_daemon();
    // The files of a commit are the same whatever umask the daemon has.
    umask(Mode::S_IWGRP | Mode::S_IWOTH);
    // When memory runs out, `git` must not be spared like the daemon.
    engine::reset_oom_score();
}

/// Makes this process end with the daemon that has started it, which keeps its standard input open.
/// Otherwise the check of a leader that was killed would go on beside that of the next one.
pub(super) fn end_with_daemon() {
    std::thread::spawn(|| {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        std::process::exit(1);
    });
}
