//! Which tasks may run on after they were told to stop: to finish their work (see
//! [`safeguards::stop`]), or as the reserve of a site (`keep-old`). Their nodes carry that out.

use std::time::Duration;

use model::http::Site;
use model::{RolloutState, StopPolicy, Task};
use store::View;

use super::draft::Draft;
use super::rules::has_exclusive_resource;
use super::slots::{NodeCondition, has_lease, node_condition};
use crate::data;

/// Returns the terms for a task that is told to stop now.
pub(super) fn terms(draft: &Draft<'_, '_>, task: &Task, successor_serves: bool) -> StopPolicy {
    let is_last_of_revision = || {
        let mut tasks = draft.view.tasks_of(&task.service_id);
        !tasks.any(|other| {
            other.id != task.id && other.revision == task.revision && draft.still_wants(other)
        })
    };
    let reserve = reserve_time(draft, task).filter(|_| successor_serves && is_last_of_revision());
    let is_outdated = task.revision != draft.service.revision;
    let timeout_ms = draft
        .service
        .rollout
        .as_ref()
        .filter(|_| is_outdated)
        .and_then(|rollout| rollout.stop_timeout_ms);
    StopPolicy {
        is_outdated,
        allows_extension: timeout_ms.is_none() && allows_extension(draft, task),
        reserved_until: reserve.map(|time| draft.now + time),
        timeout_ms,
        kills: false,
    }
}

/// Takes back what the terms of a stopping task allow, if the reason for it is gone.
pub(super) fn review<'a>(draft: &mut Draft<'a, '_>, task: &'a Task) {
    let Some(before) = task.stop_terms.filter(|_| task.is_live()) else {
        return;
    };
    let terms = StopPolicy {
        allows_extension: before.allows_extension && allows_extension(draft, task),
        reserved_until: before
            .reserved_until
            .filter(|until| *until > draft.now && reserve_time(draft, task).is_some()),
        ..before
    };
    if let Some(until) = terms.reserved_until {
        draft.recheck_at(until);
    }
    if terms != before {
        draft.change(task).stop_terms = Some(terms);
    }
}

/// Whether neither its successor nor a deployment waits for the end of a stopping task.
pub(crate) fn is_in_background(view: &View, task: &Task) -> bool {
    let allows_extension = task.stop_terms.is_some_and(|terms| terms.allows_extension);
    task.reserved_until().is_some()
        || (allows_extension && task.status.is_extended && is_in_nobodys_way(view, task))
}

/// A task that never got ready has no work to finish, and may only look like a worker.
fn allows_extension(draft: &Draft<'_, '_>, task: &Task) -> bool {
    task.status.running_since.is_some()
        && !draft.service.removing
        && !draft.service.spec.is_job()
        && node_condition(draft.view, &task.node_id) != NodeCondition::Leaving
        && data::reason_to_stop(draft.view, &draft.service, task).is_none()
}

/// Returns `keep-old` if the task can be the reserve of the service's last update.
fn reserve_time(draft: &Draft<'_, '_>, task: &Task) -> Option<Duration> {
    let rollout = draft.service.rollout.as_ref()?;
    let can_stay = matches!(
        rollout.state(),
        RolloutState::Updating | RolloutState::Completed
    ) && rollout.from == task.revision
        && !is_rolled_back(draft.view, &draft.service.stack_id)
        && !draft.service.removing
        && draft
            .view
            .tasks_of(&task.service_id)
            .any(|other| other.is_wanted())
        && task.status.routable
        && node_condition(draft.view, &task.node_id) == NodeCondition::Active
        && is_in_nobodys_way(draft.view, task);
    can_stay.then(|| Site::served(&draft.service.spec).first()?.rules.keep_old)?
}

/// Whether the newest deployment of a stack is a rollback. For its services, that is an update.
fn is_rolled_back(view: &View, stack_id: &str) -> bool {
    let newest = view
        .deployments_of(stack_id)
        .max_by_key(|deployment| deployment.number);
    newest.is_some_and(|newest| newest.rollback_to.is_some())
}

fn is_in_nobodys_way(view: &View, task: &Task) -> bool {
    let revision = view.revision(&task.service_id, task.revision);
    revision.is_some_and(|revision| !has_exclusive_resource(revision))
        && task.status.anonymous_volumes.is_empty()
        && task.own_addresses.is_empty()
        && !has_lease(view, task)
}
