//! `minictl service ps`.

use super::requests::get;
use crate::context::Context;
use crate::failure::{Outcome, warn};
use crate::remote::Client;
use crate::service::suggest::suggest_container_command;
use crate::task::view::{ListingArgs, show_all, tasks};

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

pub(crate) fn list(args: &Args, context: &Context) -> Outcome {
    let client = Client::of(context)?;
    show_all(&args.services, &args.listing, |name| {
        let found = get(&client, name);
        let found = found.map_err(suggest_container_command(
            context,
            name,
            "ps -a --filter name={}",
        ));
        let (service, view) = found?;
        view.problems.iter().for_each(|problem| warn(problem));
        tasks(&client, "", &service.id, "")
    })
}
