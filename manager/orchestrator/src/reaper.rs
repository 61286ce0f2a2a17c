//! Removes old tasks and revisions.
//!
//! Each slot keeps as many ended tasks as the cluster's `task_history` says. Tasks that were scaled
//! down, of earlier runs of a job without a schedule, and of removed nodes are not kept. Tasks of a
//! slot that is no longer used are kept for ten minutes. Tasks of a node that is down are kept
//! until the node is back or removed, because they may still be running. A stopped task is kept for
//! as long as its container may be started again, and goes when its successor has done that.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use model::{Cause, Service, SuspensionKind, Task, TaskState};
use spec::Timestamp;
use store::{Change, View};

use crate::plan::Plan;
use crate::service::is_of;
use crate::service::slots::{
    NodeCondition, SlotTasks, Slots, has_ended, is_runnable, node_condition,
};
use crate::service::suspension::keepers;

/// The default number of ended tasks that a slot keeps.
const DEFAULT_HISTORY: u32 = 5;
/// How long the tasks of an unused slot are kept.
const KEEP_UNUSED_FOR: Duration = Duration::from_mins(10);
/// The number of newest revisions that are always kept.
const KEPT_REVISIONS: usize = 10;

/// Removes old tasks and revisions of a service. [`crate::service::reconcile`] does this when there
/// is nothing else to do.
pub fn reap(view: &View, service_id: &str, now: Timestamp) -> Plan {
    match view.services().get(service_id) {
        Some(service) => forget(view, service, &Slots::of(view, service_id), now),
        None => Plan::default(),
    }
}

/// Plans the removal of a service's old tasks and revisions, given its slots.
pub(crate) fn forget(view: &View, service: &Service, slots: &Slots<'_>, now: Timestamp) -> Plan {
    let mut plan = Plan::default();
    let history = view
        .cluster()
        .map_or(DEFAULT_HISTORY, |cluster| cluster.spec.task_history);
    let history = usize::try_from(history).unwrap_or(usize::MAX);
    let mut needed = BTreeSet::from([service.revision]);
    for slot in slots.iter() {
        let is_used = SlotTasks::of(slot).newest.is_some();
        let mut remembered = 0;
        for task in slot.iter().rev() {
            if may_run_unseen(view, task) || holds_container(service, slot, task) {
                needed.insert(task.revision);
                continue;
            }
            let mut is_removed = is_forgotten(service, task)
                || is_taken_over(slot, task)
                || (is_past(task) && remembered >= history);
            if !is_removed && !is_used && is_past(task) {
                let until = task.meta.updated_at + KEEP_UNUSED_FOR;
                is_removed = until <= now;
                if !is_removed {
                    plan.recheck_at(until);
                }
            }
            if is_removed {
                plan.changes.push(Change::remove(*task));
                continue;
            }
            needed.insert(task.revision);
            remembered += usize::from(is_past(task));
        }
    }
    plan.changes.extend(revisions(view, service, needed));
    plan
}

/// Whether a task was given up because its node does not answer, and may still be running there.
pub fn may_run_unseen(view: &View, task: &Task) -> bool {
    task.status.state() == TaskState::Orphaned
        && node_condition(view, &task.node_id) == NodeCondition::Down
}

/// Whether the next task of a slot is going to start the container of this one again.
fn holds_container(service: &Service, slot: &[&Task], task: &Task) -> bool {
    task.keeps_container
        && task.desired_state() < TaskState::Remove
        && task.revision == service.revision
        && task.status.state() != TaskState::Orphaned
        && service.suspended() != Some(SuspensionKind::Removed)
        && keepers(slot).any(|keeper| keeper.id == task.id)
}

/// Whether a later task has started the container of a stopped one, and now shows its log.
fn is_taken_over(slot: &[&Task], task: &Task) -> bool {
    let container_id = &task.status.container_id;
    task.keeps_container
        && slot.iter().any(|later| {
            later.meta.created_at > task.meta.created_at
                && later.status.container_id == *container_id
                && later.has_run()
        })
}

/// Whether a task has ended and may be replaced.
fn is_past(task: &Task) -> bool {
    has_ended(task) && !is_runnable(task)
}

/// Whether an ended task is removed regardless of the history limit.
fn is_forgotten(service: &Service, task: &Task) -> bool {
    // People have to learn what a stop has cut short.
    let was_cut_short = task.status.cause() == Cause::CutShort;
    is_past(task)
        && ((task.desired_state() == TaskState::Remove && !was_cut_short)
            || task.status.state() == TaskState::Orphaned
            || service.suspended() == Some(SuspensionKind::Removed)
            || (task.job_iteration < service.job_iteration && !service.spec.is_triggered()))
}

/// Removes old revisions, except those that are still in use or needed for a rollback.
fn revisions(view: &View, service: &Service, mut needed: BTreeSet<u64>) -> Vec<Change> {
    let mut known: Vec<_> = view.revisions_of(&service.id).collect();
    if known.len() <= KEPT_REVISIONS {
        return Vec::new();
    }
    known.sort_by_key(|revision| Reverse(revision.number));
    if let Some(rollout) = &service.rollout {
        needed.extend([rollout.from, rollout.to]);
    }
    let is_previous = |revision: &model::Revision| {
        let previous = service.previous.as_deref();
        previous.is_some_and(|previous| is_of(revision, previous))
    };
    known
        .into_iter()
        .skip(KEPT_REVISIONS)
        .filter(|revision| !needed.contains(&revision.number) && !is_previous(revision))
        .map(|revision| Change::remove(&**revision))
        .collect()
}
