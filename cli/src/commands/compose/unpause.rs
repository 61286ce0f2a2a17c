//! `minictl compose unpause`.

use engine::Status;

use super::source::change_each;
use crate::arguments::compose::lifecycle::UnpauseArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(super) fn unpause(
    args: &UnpauseArgs,
    project: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let (opened, _, mut containers) = project.selected(&args.services, invocation)?;
    containers.retain(|one| one.state.status == Status::Paused);
    change_each(&containers, "Unpaused", |name| {
        opened.engine.containers().unpause(name)
    })
}
