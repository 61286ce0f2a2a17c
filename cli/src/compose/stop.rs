//! `minictl compose stop`.

use super::source::{ProjectArgs, Timeout, change_each};
use crate::context::Context;
use crate::failure::Outcome;

/// Stop the containers of services without removing them
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose stop -t 30 db")]
pub(crate) struct Args {
    #[command(flatten)]
    timeout: Timeout,
    /// Services (default: those of the enabled profiles)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn stop(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let (opened, selection, mut containers) = project.selected(&args.services, context)?;
    if project.dry_run {
        containers.retain(project::is_active);
        return change_each(&containers, "Would be stopped", |_| Ok(()));
    }
    let runner = opened.runner();
    runner.stop(selection.files.as_ref(), &containers, args.timeout.seconds)?;
    runner.check_stop_hooks()?;
    Ok(0)
}
