//! A service's part in the [rules for releases](crate::release): it waits for its snapshot, is left
//! out by a rollback, or rests while the data of its stack goes back.

use model::{DeploymentOutcome, PendingSnapshot, Service, ServiceSpec, SnapshotStage, TaskState};
use spec::Timestamp;
use spec::volume::{BEFORE_RELEASE, snapshot_name};
use store::View;

use super::draft::Draft;
use super::slots::{Slots, is_runnable};
use crate::release::{self, Effect, current_run, is_skipped};
use crate::volumes;

/// The circumstances in which a service gets a specification.
#[derive(Clone, Copy)]
pub(crate) struct ReleaseContext<'a> {
    /// The services of its application, as they will be.
    pub(crate) application: &'a [&'a ServiceSpec],
    pub(crate) is_rollback: bool,
}

/// Returns the specifications of the services of a stack; none for an empty ID.
pub(super) fn application<'a>(view: &'a View, stack_id: &str) -> Vec<&'a ServiceSpec> {
    let Some(stack) = view.stacks().get(stack_id) else {
        return Vec::new();
    };
    let services = view.deployed_services_of(&stack.id);
    services.map(|service| &service.spec).collect()
}

/// Prepares the start of a service's new tasks. `known` is the service before this change.
pub(super) fn begin(
    view: &View,
    known: Option<&Service>,
    service: &mut Service,
    context: ReleaseContext<'_>,
    now: Timestamp,
) {
    if context.is_rollback {
        note_rollback(service, context.application);
        return;
    }
    let stack = view.stacks().get(&service.stack_id);
    if (known.is_none() && stack.is_none()) || service.spec.is_one_off() {
        return;
    }

    // An image that still waits for its snapshot has not touched the data.
    let changes_image = known.is_none_or(|known| {
        known.release.pending.is_some()
            || known.spec.task.container.image != service.spec.task.container.image
    });
    let effect = Effect {
        changes_image,
        starts: true,
    };
    let writers = volumes::writers_to_snapshot(view, &service.spec, effect, context.application);

    service.release = model::ServiceRelease {
        pending: (!writers.is_empty()).then(|| PendingSnapshot {
            name: snapshot_name(BEFORE_RELEASE, now),
            writers,
            after_deployment: stack.map_or(0, |stack| stack.deployment),
            ..PendingSnapshot::default()
        }),
        ..model::ServiceRelease::default()
    };
}

/// Notes that a service has returned to an earlier version, which needs no snapshot and no job.
pub(super) fn note_rollback(service: &mut Service, application: &[&ServiceSpec]) {
    service.rerun = None;
    service.release.pending = None;
    service.release.skipped =
        release::is_awaited(&service.spec, application).then_some(current_run(service));
}

/// Whether a rollback has left a job out and has failed, so that the next deployment runs it.
pub(super) fn may_be_missed(view: &View, service: &Service) -> bool {
    let deployments = view.deployments_of(&service.stack_id);
    is_skipped(service)
        && deployments
            .max_by_key(|deployment| deployment.number)
            .is_some_and(|newest| {
                let is_undone = newest.outcome() == DeploymentOutcome::RolledBack;
                newest.rollback_to.is_some() && !newest.error.is_empty() && !is_undone
            })
}

/// Returns why the snapshot has failed that a service waits for.
pub(crate) fn snapshot_error(service: &Service) -> Option<&str> {
    service.release.pending.as_ref()?.error.as_deref()
}

/// Moves the pending snapshot of a service to the stage `to`, if it is at the stage `from`.
pub(super) fn advance(service: &mut Service, from: SnapshotStage, to: SnapshotStage) {
    if let Some(pending) = &mut service.release.pending
        && pending.stage() == from
    {
        pending.set_stage(to);
    }
}

/// Lets the pending snapshot be completed if the release runs already, as it does when it takes up
/// the tasks that a failed update has left. No new task may ever ask for it then.
pub(super) fn finish_if_running(service: &mut Service, slots: &Slots<'_>) {
    let mut tasks = slots.tasks().iter();
    if tasks.any(|task| task.revision == service.revision && task.is_wanted() && task.is_live()) {
        advance(service, SnapshotStage::Copied, SnapshotStage::Finishing);
    }
}

/// Whether the old tasks have to run on, because their volumes have not been copied yet.
pub(super) fn is_copying(service: &Service) -> bool {
    let pending = service.release.pending.as_ref();
    pending.is_some_and(|pending| pending.stage() < SnapshotStage::Copied)
}

/// Stops a service while the data of its stack goes back. Afterwards it starts like a new one: in
/// the order of the dependencies, and without a rollout that could return to the newer version.
pub(super) fn rest<'a>(draft: &mut Draft<'a, '_>, slots: &Slots<'a>) {
    let application = application(draft.view, &draft.service.stack_id);
    let service = &mut draft.service;
    note_rollback(service, &application);
    service.release.taken = None;
    service.rollout = None;
    service.waiting = None;
    service.latches.clear();

    stop_tasks(draft, slots, "the data of its stack goes back");
}

/// Stops the tasks of a service. Work that is complete and still counts is not begun again.
pub(super) fn stop_tasks<'a>(draft: &mut Draft<'a, '_>, slots: &Slots<'a>, reason: &str) {
    for task in slots.tasks() {
        let is_done = task.status.state() == TaskState::Complete
            && task.revision == draft.service.revision
            && !is_skipped(&draft.service);
        if !is_runnable(task) {
            draft.wait_for_end(task);
        } else if !is_done {
            draft.end(task, TaskState::Shutdown, reason);
        }
    }
}
