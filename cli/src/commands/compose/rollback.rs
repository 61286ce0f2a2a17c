//! `minictl compose rollback` for a project.

use project::Rollback;

use super::source::ProjectSource;
use super::up::{detached, time_limit};
use crate::arguments::compose::deployments::RollbackArgs;
use crate::commands::stack::rollback::confirm_losses;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

pub(super) fn roll_back(
    args: &RollbackArgs,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    if args.data.partial {
        return Err(Failure::new(
            "--partial is only for stacks; a project always returns the volumes that have a snapshot, so leave it out",
        ));
    }

    let opened = source.open(invocation)?;
    let Rollback {
        project,
        mut options,
    } = opened.runner().rollback(args.to, args.data.with_data)?;
    options.wait_timeout = time_limit(args.wait_timeout);
    let services: Vec<_> = project.services.iter().collect();
    if let Some(target) = &options.rollback {
        console::print_stderr(&format!("The target is deployment {}\n", target.number));
    }

    if source.args.dry_run {
        return super::plan::show(&opened.engine, &project, &services, &options);
    }
    if let Some(target) = &options.rollback {
        confirm_losses(&target.losses(), args.data, invocation)?;
    }
    detached(&opened.engine, &project, &services, &options)
}
