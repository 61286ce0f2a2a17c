//! `minictl compose unpause`.

use engine::Status;

use super::source::{ProjectArgs, change_each};
use crate::context::Context;
use crate::failure::Outcome;

/// Resume paused services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose unpause worker")]
pub(crate) struct Args {
    /// Services (default: those of the enabled profiles)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn unpause(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let (opened, _, mut containers) = project.selected(&args.services, context)?;
    containers.retain(|one| one.state.status == Status::Paused);
    change_each(&containers, "Unpaused", |name| opened.engine.unpause(name))
}
