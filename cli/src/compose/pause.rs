//! `minictl compose pause`.

use engine::Status;

use super::source::{ProjectArgs, change_each};
use crate::context::Context;
use crate::failure::Outcome;

/// Pause all processes of services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose pause worker")]
pub(crate) struct Args {
    /// Services (default: those of the enabled profiles)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn pause(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let (opened, _, mut containers) = project.selected(&args.services, context)?;
    containers.retain(|one| one.state.status == Status::Running);
    change_each(&containers, "Paused", |name| opened.engine.pause(name))
}
