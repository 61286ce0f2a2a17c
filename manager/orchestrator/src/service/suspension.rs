//! Reconciles the tasks of services that are stopped or paused.
//!
//! - A **stopped** service has no tasks that should run, except those that have finished. Its
//!   stopped tasks stay in the store, so their nodes keep the containers.
//! - At the next start, each slot gets a new task as usual, which takes that container over. So a
//!   task's state still only moves forward. A slot whose revision or node has changed gets a new
//!   container.
//! - A **paused** service is reconciled like any other, and each task is frozen once it runs.
//! - A service that is only **created** gets tasks that wait as if at a gate.

use std::collections::{BTreeMap, BTreeSet};

use model::{
    KeptContainer, Service, SnapshotStage, StopPolicy, Suspension, SuspensionKind, Task, TaskState,
};
use store::View;

use super::draft::Draft;
use super::releases;
use super::slots::{self, Slots, has_ended, is_runnable, may_live, serves};
use crate::gate::condition;
use crate::reaper;

/// Ends the suspension of a service. A stopped one waits for its dependencies again.
pub(crate) fn resume(service: &mut Service) {
    if service.is_stopped() {
        service.latches.clear();
    }
    service.suspension = None;
}

/// Takes the next step for a service that is stopped. Returns whether nothing else may be planned.
pub(super) fn stop<'a>(draft: &mut Draft<'a, '_>, slots: &Slots<'a>) -> bool {
    let Some(suspension) = draft.service.suspension else {
        return false;
    };
    // A run that is due meanwhile is not made up for.
    draft.service.next_run = None;
    if !draft.service.is_stopped() {
        return false;
    }

    draft.service.waiting = None;
    // No new task will ask for the last pass, and the open snapshot would block its volumes.
    releases::advance(
        &mut draft.service,
        SnapshotStage::Copied,
        SnapshotStage::Finishing,
    );

    let has_turn = suspension.kills || !has_stopping_dependent(draft.view, &draft.service);
    for &task in slots.tasks() {
        if !is_runnable(task) || has_turn {
            stop_task(draft, task, suspension);
        }
    }

    let is_created = suspension.kind() == SuspensionKind::Created;
    if is_created && !has_tasks_to_stop(draft.view, &draft.service, slots) {
        return false;
    }
    if draft.is_empty() {
        let forgotten = reaper::forget(draft.view, &draft.service, slots, draft.now);
        draft.remove(forgotten);
    }
    true
}

fn stop_task<'a>(draft: &mut Draft<'a, '_>, task: &'a Task, suspension: Suspension) {
    let view = draft.view;
    let terms = StopPolicy {
        timeout_ms: suspension.timeout_ms,
        kills: suspension.kills,

        ..StopPolicy::default()
    };

    if !is_runnable(task) {
        draft.wait_for_end(task);
        // This also ends the extended grace period and the reserve of a task that an update has
        // replaced.
        if task.is_live() && task.stop_terms != Some(terms) {
            draft.change(task).stop_terms = Some(terms);
        }
    } else if must_stop(&draft.service, task) {
        // No task takes over, so the drain need not wait until every node knows of it.
        if serves(view, task) {
            draft.change(task).draining_since = Some(draft.now);
        }
        draft.end(task, TaskState::Shutdown, "its service is stopped");

        let stopped = draft.change(task);
        stopped.stop_terms = Some(terms);
        stopped.keeps_container = true;
    }
}

/// Whether a stopped service has yet to tell this task to stop.
fn must_stop(service: &Service, task: &Task) -> bool {
    let may_stay = match service.suspended() {
        // Dependents and jobs go by the tasks that have finished.
        Some(SuspensionKind::Stopped) => task.status.state() == TaskState::Complete,
        Some(SuspensionKind::Created) => {
            task.desired_state() < TaskState::Running && task.revision == service.revision
        }
        _ => false,
    };
    is_runnable(task) && !may_stay
}

fn has_tasks_to_stop(view: &View, service: &Service, slots: &Slots<'_>) -> bool {
    slots
        .tasks()
        .iter()
        .any(|task| must_stop(service, task) || (!is_runnable(task) && may_live(view, task)))
}

/// Whether a service that depends on this one, directly or not, is stopped too and still runs. The
/// services of a cycle stop together.
fn has_stopping_dependent(view: &View, service: &Service) -> bool {
    let mut dependents: BTreeMap<&str, &Service> = BTreeMap::new();
    let mut open = vec![service.spec.name.as_str()];
    while let Some(name) = open.pop() {
        for other in view.services_of(&service.stack_id) {
            let depends_on_it = other.spec.depends_on.iter().any(|on| on.service == name);
            if depends_on_it && dependents.insert(&other.spec.name, other).is_none() {
                open.push(&other.spec.name);
            }
        }
    }

    let is_cycle = dependents.contains_key(service.spec.name.as_str());
    !is_cycle
        && dependents.values().any(|other| {
            other.is_stopped() && has_tasks_to_stop(view, other, &Slots::of(view, &other.id))
        })
}

/// Tells the tasks of a paused service to freeze, and all others to go on.
pub(super) fn pause<'a>(draft: &mut Draft<'a, '_>, slots: &Slots<'a>) {
    for &task in slots.tasks().iter().filter(|task| !has_ended(task)) {
        let paused = must_pause(&draft.service, task);
        if task.paused != paused {
            draft.change(task).paused = paused;
        }
    }
}

/// A task that replaces a lost one first has to become ready, or a drain would never end.
fn must_pause(service: &Service, task: &Task) -> bool {
    service.suspension.is_some_and(|suspension| {
        suspension.kind() == SuspensionKind::Paused
            && task.is_wanted()
            && task.is_live()
            && (task.status.state() == TaskState::Running
                || task.meta.created_at <= suspension.since)
    })
}

/// Whether the tasks of a suspended service are in the state that the operator has asked for.
pub(crate) fn is_reached(view: &View, service: &Service) -> bool {
    let slots = Slots::of(view, &service.id);
    let tasks = || slots.tasks().iter().copied();
    let has_stopped = || !has_tasks_to_stop(view, service, &slots);

    match service.suspended() {
        None => false,
        Some(SuspensionKind::Stopped) => has_stopped(),
        Some(SuspensionKind::Removed) => !tasks().any(|task| condition::is_reachable(view, task)),
        Some(SuspensionKind::Paused) => tasks()
            .filter(|task| must_pause(service, task) && may_live(view, task))
            .all(|task| task.status.paused),
        Some(SuspensionKind::Created) => {
            let ready = tasks()
                .filter(|task| task.is_wanted() && task.status.state() == TaskState::Ready)
                .count();
            // A job only has tasks for the part of its run that is due.
            let wanted = if service.spec.is_job() {
                tasks().filter(|task| task.is_wanted()).count() as u64
            } else {
                condition::wanted(view, service, &slots)
            };
            has_stopped() && ready as u64 >= wanted
        }
    }
}

/// Whether a task still uses the container that its successor is to start again.
pub(super) fn is_container_in_use(view: &View, slots: &Slots<'_>) -> bool {
    slots
        .tasks()
        .iter()
        .any(|task| task.keeps_container && may_live(view, task))
}

/// Returns the stopped tasks of a slot whose container no later task has started or replaced, the
/// newest first.
pub(crate) fn keepers<'a>(slot: &[&'a Task]) -> impl Iterator<Item = &'a Task> {
    let last_run = slot.iter().rposition(|task| task.has_run());
    let since_then = &slot[last_run.unwrap_or(0)..];
    since_then
        .iter()
        .rev()
        .copied()
        .filter(|task| task.keeps_container)
}

/// Returns the numbers of the slots that have a container to start again.
pub(super) fn slots_with_container(slots: &Slots<'_>) -> BTreeSet<u64> {
    let kept = slots.iter().filter_map(|slot| keepers(slot).next());
    kept.map(|task| task.slot).collect()
}

/// Gives the new tasks of a plan the containers that their slots have kept.
pub(super) fn hand_over_containers(draft: &mut Draft<'_, '_>, slots: &Slots<'_>) {
    if draft.created_mut().is_empty() {
        return;
    }
    let kept: BTreeMap<(u64, &str), &Task> = slots
        .iter()
        .filter_map(|slot| keepers(slot).find(|task| !task.status.container_id.is_empty()))
        .map(|task| (slots::key(task), task))
        .collect();

    for task in draft.created_mut() {
        let stopped = kept.get(&slots::key(task)).filter(|stopped| {
            stopped.revision == task.revision && stopped.job_iteration == task.job_iteration
        });
        let container = stopped.map(|stopped| KeptContainer {
            id: stopped.status.container_id.clone(),
            node_id: stopped.node_id.clone(),
        });
        task.resumes = container;
    }
}
