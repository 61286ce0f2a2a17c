//! `minictl compose restart`.

use crate::arguments::compose::lifecycle::RestartArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(super) fn restart(
    args: &RestartArgs,
    project: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let (opened, _) = project.replicas(&args.services, invocation)?;
    let selection = project.selection(&args.services)?;
    let runner = opened.runner();
    runner.restart(&selection, !args.no_deps, args.timeout.seconds)?;
    runner.check_stop_hooks()?;
    Ok(0)
}
