//! Removes a service: its tasks stop, then everything that belongs to it is removed.

use std::time::Duration;

use model::{Cause, TaskState};
use store::{Change, View};

use super::draft::Draft;
use super::extension;
use super::slots::{Slots, has_ended, may_live, serves};
use crate::plan::Plan;

/// How long a task that was cut short stays, so that the command that waits can report it.
const REPORT_TIME: Duration = Duration::from_secs(1);

/// Stops the tasks of a service, and removes the service when none of them can be running any more.
pub(super) fn carry_on<'a>(draft: &mut Draft<'a, '_>, slots: &Slots<'a>) {
    let view = draft.view;
    let waited_for = |task: &&&model::Task| !has_ended(task) && may_live(view, task);
    if slots.tasks().iter().any(|task| waited_for(&task)) {
        for task in slots.tasks() {
            // No task takes over, so the drain need not wait until every node knows of it.
            if task.is_wanted() && serves(view, task) {
                draft.change(task).draining_since = Some(draft.now);
            }
            extension::review(draft, task);
            draft.end(task, TaskState::Remove, "its service is removed");
        }
        return;
    }

    let cut_short = slots
        .tasks()
        .iter()
        .filter(|task| task.status.cause() == Cause::CutShort);
    let reported_at = cut_short
        .map(|task| task.meta.updated_at + REPORT_TIME)
        .max();
    if let Some(at) = reported_at.filter(|at| *at > draft.now) {
        draft.recheck_at(at);
        return;
    }

    let mut plan = remove_rest(view, &draft.service.id, slots);
    if let Some(service) = view.services().get(&draft.service.id) {
        plan.changes.push(Change::remove(&**service));
    }
    draft.remove(plan);
}

/// Removes the tasks and revisions of a service.
pub(super) fn remove_rest(view: &View, service_id: &str, slots: &Slots<'_>) -> Plan {
    let tasks = slots.tasks().iter().map(|task| Change::remove(*task));
    let revisions = view
        .revisions_of(service_id)
        .map(|revision| Change::remove(&**revision));
    Plan {
        changes: tasks.chain(revisions).collect(),
        ..Plan::default()
    }
}
