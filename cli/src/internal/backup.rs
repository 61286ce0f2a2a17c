//! `minictl internal backup`: the process that works on a repository of backups.

use std::io;

use crate::failure::{Failure, Outcome, print};

/// Carry out the job on standard input, and print the backups as JSON
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

pub(crate) fn work() -> Outcome {
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    let job = serde_json::from_str(&line).map_err(io::Error::from)?;
    std::thread::spawn(|| {
        // The input ends when the caller dies, whose files are then deleted.
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        std::process::exit(1)
    });
    let backups = backup::run(&job).map_err(|error| Failure::of(&error))?;
    print(&serde_json::json!(backups).to_string())?;
    Ok(0)
}
