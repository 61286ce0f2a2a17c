//! `minictl internal check-branch`.

use std::io;

use crate::commands::follow::{check, scope};
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Check a followed branch, and deploy a new commit
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The application is a stack. Only the minid of the leader should pass this
    #[arg(long)]
    cluster: bool,
    /// Name of the application
    name: String,
}

pub(super) fn check(args: &Args, invocation: &Invocation) -> Outcome {
    let store = if args.cluster {
        check::end_with_daemon();
        scope::cluster_store(invocation)?
    } else {
        scope::host_store(invocation)?
    };
    check::check(&store, &args.name, &mut io::sink(), invocation)?;
    Ok(0)
}
