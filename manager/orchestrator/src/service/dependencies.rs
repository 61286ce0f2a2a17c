//! Restarts a service when one of its dependencies has been updated, if that is requested.

use model::{Dependency, RolloutState, Service};

use super::draft::Draft;
use super::rolling::new_rollout;

/// Gives the service a new revision if a dependency with `restart: true` has a newer revision than
/// the one that the service started with, and its rollout is complete. Returns whether it did.
pub(super) fn restart_with_dependency(draft: &mut Draft<'_, '_>) -> bool {
    let waits_for_a_person = draft.service.rollout.as_ref().is_some_and(|rollout| {
        matches!(
            rollout.state(),
            RolloutState::Paused | RolloutState::RollbackPaused
        )
    });
    if draft.service.spec.is_job() || draft.service.suspension.is_some() || waits_for_a_person {
        return false;
    }
    let dependencies = &draft.service.spec.depends_on;
    let is_met_anew =
        |dependency: &&Dependency| dependency.restart && has_moved_on(draft, dependency);
    let Some(dependency) = dependencies.iter().find(is_met_anew) else {
        return false;
    };
    let reason = format!("restarts with {}, which was updated", dependency.service);
    let from = draft.service.revision;
    draft.service.spec.task.force += 1;
    draft.revise();
    draft.service.waiting = None;
    let mut rollout = new_rollout(from, draft.service.revision, draft.now);
    rollout.message = reason;
    // What they run is what ran before.
    rollout.approved = true;
    draft.service.rollout = Some(rollout);
    true
}

fn has_moved_on(draft: &Draft<'_, '_>, dependency: &Dependency) -> bool {
    let Some(other) = draft.view.services().named(&dependency.service) else {
        return false;
    };
    let met = draft
        .service
        .latches
        .iter()
        .filter(|latch| {
            latch.dependency == dependency.service && latch.revision == draft.service.revision
        })
        .max_by_key(|latch| latch.judged_at)
        .map_or(0, |latch| latch.dependency_revision);
    has_ended(other) && met != 0 && met != other.revision
}

fn has_ended(other: &Service) -> bool {
    other.rollout.as_ref().is_none_or(|rollout| {
        matches!(
            rollout.state(),
            RolloutState::Completed | RolloutState::RolledBack
        )
    })
}
