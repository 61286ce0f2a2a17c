//! `minictl compose pause`.

use engine::Status;

use super::source::change_each;
use crate::arguments::compose::lifecycle::PauseArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(super) fn pause(args: &PauseArgs, project: &ProjectSource, invocation: &Invocation) -> Outcome {
    let (opened, _, mut containers) = project.selected(&args.services, invocation)?;
    containers.retain(|one| one.state.status == Status::Running);
    change_each(&containers, "Paused", |name| {
        opened.engine.containers().pause(name)
    })
}
