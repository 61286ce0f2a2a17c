//! `minictl compose rm`.

use console::print_stderr;
use engine::Container;
use project::is_active;

use super::source::change_each;
use crate::arguments::compose::lifecycle::RmArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::Outcome;
use crate::invocation::Invocation;
use crate::terminal::confirmed;

pub(super) fn remove(args: &RmArgs, project: &ProjectSource, invocation: &Invocation) -> Outcome {
    let (opened, selection, mut containers) = project.selected(&args.services, invocation)?;
    containers.retain(|container| args.stop || !is_active(container));
    if containers.is_empty() {
        print_stderr("No stopped containers\n");
        return Ok(0);
    }
    if project.args.dry_run {
        return change_each(&containers, "Would be removed", |_| Ok(()));
    }
    let names: Vec<&str> = containers.iter().map(Container::name).collect();
    if args.force
        || confirmed(
            &format!("This will remove {}.", names.join(", ")),
            invocation,
        )?
    {
        let runner = opened.runner();
        if args.stop {
            runner.stop(selection.files.as_ref(), &containers, None)?;
        } else {
            // Some may have been started while the question was open.
            let active = opened.engine.containers().list(false)?;
            containers.retain(|one| active.iter().all(|other| other.id() != one.id()));
        }
        runner.remove_all(&containers, args.volumes)?;
        runner.check_stop_hooks()?;
    }
    Ok(0)
}
