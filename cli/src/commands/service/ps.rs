//! `minictl service ps`.

use console::warn;

use super::requests::get;
use crate::commands::service::suggest::suggest_container_command;
use crate::commands::task::view::{ListingArgs, show_all, tasks};
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// List the tasks of services
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl service ps web
  minictl service ps --no-trunc --filter desired-state=running web")]
pub(crate) struct Args {
    #[command(flatten)]
    listing: ListingArgs,
    /// Names or IDs
    #[arg(required = true, value_name = "SERVICE")]
    services: Vec<String>,
}

pub(crate) fn list(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    show_all(&args.services, &args.listing, |name| {
        let found = get(&client, name);
        let found = found.map_err(suggest_container_command(
            invocation,
            name,
            "ps -a --filter name={}",
        ));
        let (service, view) = found?;
        view.problems.iter().for_each(|problem| warn(problem));
        tasks(&client, "", &service.id, "")
    })
}
