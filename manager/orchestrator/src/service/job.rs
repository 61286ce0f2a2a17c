//! Jobs: services whose tasks end. A replicated job has a number of completions, a global job runs
//! once on each suitable node. Each run of a job has a number, and a slot is done when a task of
//! that run has completed in it.
//!
//! If a task fails and is not restarted, the job has failed. Running tasks continue, but no others
//! are started.

use std::collections::{BTreeMap, BTreeSet};

use model::{ReplicatedJob, Task, TaskState};
use spec::Timestamp;

use super::draft::Draft;
use super::global::{self, SlotAction, slot_action};
use super::rules::Rules;
use super::slot::{initial_state, reconcile_slot};
use super::slots::{Slots, has_ended, is_runnable};
use crate::restart::{self, RestartDecision};

/// What a slot has come to in this run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SlotResult {
    /// A task has ended well.
    Done,
    /// A task has ended badly, and none follows.
    Failed,
    /// A task is to run, or to follow one.
    Active,
    /// The slot has no task.
    Missing,
}

/// Carries a replicated job on.
pub(super) fn replicated<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    slots: &Slots<'a>,
    job: ReplicatedJob,
    may_grow: bool,
) {
    let run = draft.service.job_iteration;
    let mut known = BTreeMap::<u64, &[&'a Task]>::new();
    let mut used = BTreeSet::new();
    let mut active = 0;
    let mut failed = false;
    for slot in slots.iter() {
        let is_cleared = !end_earlier_runs(draft, slot, run);
        let number = slot[0].slot;
        if number == 0 || number > job.completions {
            for task in slot {
                draft.end(task, TaskState::Remove, "its job was scaled down");
            }
            continue;
        }
        known.insert(number, slot);
        let result = slot_result(rules, slot, run, draft.now);
        if result != SlotResult::Missing {
            used.insert(number);
        }
        match result {
            SlotResult::Active => {
                active += 1;
                if is_cleared {
                    reconcile_slot(draft, rules, slot);
                }
            }
            SlotResult::Failed => failed = true,
            SlotResult::Done => end_waiting(draft, slot),
            SlotResult::Missing => {}
        }
    }
    if !may_grow || failed || run == 0 {
        return;
    }
    let at_once = match job.concurrent {
        0 => u64::MAX,
        most => most,
    };
    let room = usize::try_from(at_once.saturating_sub(active)).unwrap_or(usize::MAX);
    let free = (1..=job.completions).filter(|number| !used.contains(number));
    for number in free.take(room) {
        let tasks = known.get(&number).copied().unwrap_or_default();
        let mut task = Task {
            slot: number,
            revision: rules.goal,
            job_iteration: run,
            ..Task::default()
        };
        let desired = initial_state(draft, rules, tasks, &task, None);
        task.set_desired_state(desired);
        draft.add(task);
    }
}

/// Carries a job of one task per node on.
pub(super) fn per_node<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    slots: &Slots<'a>,
    may_grow: bool,
) {
    let run = draft.service.job_iteration;
    let mut known = BTreeMap::<&str, &[&'a Task]>::new();
    let mut used = BTreeSet::new();
    for slot in slots.iter() {
        let is_cleared = !end_earlier_runs(draft, slot, run);
        if slot[0].slot > 0 {
            for task in slot {
                draft.end(
                    task,
                    TaskState::Remove,
                    "the mode of its service has changed",
                );
            }
            continue;
        }
        let node_id = slot[0].node_id.as_str();
        known.insert(node_id, slot);
        let result = slot_result(rules, slot, run, draft.now);
        if result != SlotResult::Missing {
            used.insert(node_id);
        }
        if result == SlotResult::Active
            && is_cleared
            && slot_action(draft, rules, slot) == SlotAction::Reconcile
        {
            reconcile_slot(draft, rules, slot);
        }
    }
    if !may_grow || run == 0 {
        return;
    }
    for node_id in global::nodes_without_task(draft, rules, |node| !used.contains(node.id.as_str()))
    {
        let tasks = known.get(node_id).copied().unwrap_or_default();
        global::add(draft, rules, tasks, node_id, run);
    }
}

/// Whether a run of the job is still in progress.
pub(super) fn is_running(
    rules: &Rules<'_>,
    slots: &Slots<'_>,
    job: Option<ReplicatedJob>,
    run: u64,
    now: Timestamp,
) -> bool {
    if run == 0 {
        return false;
    }
    let mut active = false;
    let mut failed = false;
    let mut done = 0;
    for slot in slots.iter() {
        match slot_result(rules, slot, run, now) {
            SlotResult::Active => active = true,
            SlotResult::Failed => failed = true,
            SlotResult::Done => done += 1,
            SlotResult::Missing => {}
        }
    }
    let is_to_start = job.is_some_and(|job| !failed && done < job.completions);
    active || is_to_start
}

/// What a slot has come to in a run.
fn slot_result(rules: &Rules<'_>, slot: &[&Task], run: u64, now: Timestamp) -> SlotResult {
    let of_run = || slot.iter().filter(|task| task.job_iteration == run);
    if of_run().any(|task| task.status.state() == TaskState::Complete) {
        return SlotResult::Done;
    }
    match of_run().rfind(|task| is_runnable(task)) {
        None => SlotResult::Missing,
        Some(task) if rules.retries(task) => SlotResult::Active,
        Some(task) if has_ended(task) && task.status.state() != TaskState::Orphaned => {
            let policy = rules.restart(task.revision);
            match restart::next(&policy, task, now) {
                RestartDecision::Never(_) => SlotResult::Failed,
                RestartDecision::Now | RestartDecision::At(_) => SlotResult::Active,
            }
        }
        Some(_) => SlotResult::Active,
    }
}

/// Stops a successor that is not needed any more, because the task before it has completed.
fn end_waiting<'a>(draft: &mut Draft<'a, '_>, slot: &[&'a Task]) {
    let waits = |task: &&&'a Task| task.desired_state() < TaskState::Running && !has_ended(task);
    for task in slot.iter().filter(waits) {
        draft.end(task, TaskState::Shutdown, "the task before it is complete");
    }
}

/// Stops tasks of earlier runs. Returns whether there were any.
fn end_earlier_runs<'a>(draft: &mut Draft<'a, '_>, slot: &[&'a Task], run: u64) -> bool {
    // A scheduled job keeps them as its history.
    let desired = if draft.service.spec.is_triggered() {
        TaskState::Shutdown
    } else {
        TaskState::Remove
    };

    let earlier = slot
        .iter()
        .filter(|task| task.job_iteration != run && task.desired_state() < desired);
    let mut ended = false;
    for task in earlier {
        draft.end(task, desired, "its job was started again");
        ended = true;
    }
    ended
}
