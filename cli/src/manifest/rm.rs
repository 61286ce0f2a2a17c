//! `minictl manifest rm`: removes lists from this host.

use engine::Reference;

use super::lists;
use crate::context::Context;
use crate::failure::{Failure, Outcome, for_each};

/// Remove manifest lists from this host
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl manifest rm example.com/web:2")]
pub(crate) struct Args {
    /// Names of the lists
    #[arg(required = true, value_name = "LIST")]
    lists: Vec<String>,
}

pub(super) fn remove(args: &Args, context: &Context) -> Outcome {
    let engine = context.engine()?;
    for_each(&args.lists, |name| {
        let name: Reference = name.parse().map_err(|error| Failure::of(&error))?;
        Ok(lists::remove(&engine, &name)?)
    })
}
