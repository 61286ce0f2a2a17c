//! `minictl stack ps`.

use std::collections::BTreeSet;

use console::warn;

use super::get;
use crate::commands::task::view::{ListingArgs, show_all, tasks};
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// List the tasks of stacks
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl stack ps --filter desired-state=ready blog")]
pub(crate) struct Args {
    #[command(flatten)]
    listing: ListingArgs,
    /// Names of the stacks
    #[arg(required = true, value_name = "STACK")]
    stacks: Vec<String>,
}

pub(crate) fn list(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    show_all(&args.stacks, &args.listing, |name| {
        let stack = get(&client, name)?;
        let problems = stack.services.iter().flat_map(|view| &view.problems);
        // Several services may have the same one.
        let problems: BTreeSet<&String> = problems.collect();
        for problem in problems.into_iter() {
            warn(problem);
        }
        tasks(&client, "", "", name)
    })
}
