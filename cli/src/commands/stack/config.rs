//! `minictl stack config`.

use super::source::{FileArgs, load};
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Print the merged compose files, with all variables replaced
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl stack config -c compose.yaml -c production.yaml")]
pub(crate) struct Args {
    #[command(flatten)]
    files: FileArgs,
}

/// Prints the merged file, and its warnings. Needs no cluster.
pub(crate) fn config(args: &Args, invocation: &Invocation) -> Outcome {
    let mut request = args.files.request(&invocation.caller)?;
    request.only_printed = true;
    load(&request)?;
    let text = compose::render(&request).map_err(|error| Failure::of(&error))?;
    print(&text)?;
    Ok(0)
}
