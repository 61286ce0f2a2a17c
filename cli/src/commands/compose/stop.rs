//! `minictl compose stop`.

use super::source::change_each;
use crate::arguments::compose::lifecycle::StopArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(super) fn stop(args: &StopArgs, project: &ProjectSource, invocation: &Invocation) -> Outcome {
    let (opened, selection, mut containers) = project.selected(&args.services, invocation)?;
    if project.args.dry_run {
        containers.retain(project::is_active);
        return change_each(&containers, "Would be stopped", |_| Ok(()));
    }
    let runner = opened.runner();
    runner.stop(selection.files.as_ref(), &containers, args.timeout.seconds)?;
    runner.check_stop_hooks()?;
    Ok(0)
}
