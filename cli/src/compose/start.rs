//! `minictl compose start`.

use super::source::ProjectArgs;
use crate::context::Context;
use crate::failure::{Failure, Outcome};

/// Start the stopped containers of services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose start db")]
pub(crate) struct Args {
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn start(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let (opened, containers) = project.replicas(&args.services, context)?;
    if containers.is_empty() {
        return Err(Failure::new(
            "there is no container to start; create them with `minictl up -d`",
        ));
    }
    opened.runner().start(&containers)?;
    Ok(0)
}
