//! `minictl internal check-branch`: the `minid` of the leader runs it.

use follow::{Store, Workspace};

use crate::commands::follow::check;
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Check a followed branch, and deploy a new commit
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of the application
    name: String,
}

pub(super) fn check(args: &Args, invocation: &Invocation) -> Outcome {
    check::end_with_daemon();
    let store = Store::new(invocation.client()?);
    Workspace::remove_unused(&invocation.config()?)?;
    check::check(&store, &args.name, invocation)?;
    Ok(0)
}
