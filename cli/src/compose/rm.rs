//! `minictl compose rm`.

use engine::Container;
use project::is_active;

use super::source::{ProjectArgs, change_each};
use crate::context::Context;
use crate::failure::{Outcome, print_stderr};
use crate::terminal::confirmed;

/// Remove the stopped containers of services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose rm -sf worker")]
pub(crate) struct Args {
    /// Don't ask for confirmation
    #[arg(short, long)]
    force: bool,
    /// Stop running containers first
    #[arg(short, long)]
    stop: bool,
    /// Also remove their anonymous volumes
    #[arg(short, long)]
    volumes: bool,
    /// Ignored, as by Docker Compose
    #[arg(short = 'a', long = "all", hide = true)]
    _all: bool,
    /// Services (default: those of the enabled profiles)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn remove(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let (opened, selection, mut containers) = project.selected(&args.services, context)?;
    containers.retain(|container| args.stop || !is_active(container));
    if containers.is_empty() {
        print_stderr("No stopped containers\n");
        return Ok(0);
    }
    if project.dry_run {
        return change_each(&containers, "Would be removed", |_| Ok(()));
    }
    let names: Vec<&str> = containers.iter().map(Container::name).collect();
    if args.force || confirmed(&format!("This will remove {}.", names.join(", ")))? {
        let runner = opened.runner();
        if args.stop {
            runner.stop(selection.files.as_ref(), &containers, None)?;
        } else {
            // Some may have been started while the question was open.
            let active = opened.engine.containers(false)?;
            containers.retain(|one| active.iter().all(|other| other.id() != one.id()));
        }
        runner.remove_all(&containers, args.volumes)?;
        runner.check_stop_hooks()?;
    }
    Ok(0)
}
