//! `minictl internal backup`: the process that works on a repository of backups.

use std::io;

use backup::HeldLocks;

use crate::failure::{Outcome, print};

/// Carry out the job on standard input, and print its outcome as JSON
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

pub(crate) fn work() -> Outcome {
    // A backup can need much memory, and must not be spared like the daemon that has started it.
    engine::reset_oom_score();

    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    let job = serde_json::from_str(&line).map_err(io::Error::from)?;
    let held = HeldLocks::default();
    let watched = held.clone();
    let watch_input = || {
        std::thread::spawn(move || {
            // The input ends when the job is cancelled, or when the caller dies.
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
            watched.release_and_exit(1)
        });
    };
    print(&serde_json::json!(backup::run(&job, &held, watch_input)).to_string())?;
    Ok(0)
}
