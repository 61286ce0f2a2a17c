//! `minictl internal resolver`: names on user-made networks.

use std::path::PathBuf;

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Resolve names for containers until the last endpoint is removed
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

/// Serves until no network needs it.
pub(crate) fn resolver(_: Args, invocation: &Invocation) -> Outcome {
    invocation.engine_without_heal()?.networks().serve_names()?;
    Ok(0)
}

/// Answer DNS queries without rights, for the resolver on standard input
#[derive(Debug, clap::Args)]
pub(crate) struct ChildArgs {
    /// The resolver's run root
    directory: PathBuf,
}

pub(crate) fn answer_names(args: &ChildArgs) -> Outcome {
    engine::answer_names(&args.directory)?;
    Ok(0)
}
