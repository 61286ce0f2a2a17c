//! `minictl rm`: containers and their writable layers go.

use super::each::at_once;
use crate::context::Context;
use crate::failure::Outcome;

/// Remove containers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl rm -f web")]
pub(crate) struct Args {
    /// Remove running containers too, and ignore missing ones
    #[arg(short, long)]
    force: bool,
    /// Remove anonymous volumes of the container too
    #[arg(short, long)]
    volumes: bool,
    /// Names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    containers: Vec<String>,
}

pub(crate) fn remove(args: Args, context: &Context) -> Outcome {
    at_once(
        context,
        "rm",
        &args.containers,
        |engine, name| match engine.remove(name, args.force, args.volumes) {
            Err(error) if args.force && error.kind() == engine::ErrorKind::NotFound => Ok(false),
            other => other.map(|()| true),
        },
    )
}
