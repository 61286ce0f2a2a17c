//! Reconciles one slot: restarts ended tasks, replaces lost ones, and starts waiting ones, one step
//! at a time.
//!
//! Invariants: a task only starts when no other task of the slot may be running, except the one
//! that it replaces start-first, and those that finish in the background. Of two tasks that serve,
//! one is stopped only after every node knows the other one, and a task of the new revision is
//! proven, or the successor of a move has lasted. If a task's node is no longer suitable, the task
//! stays until there is another node. If its node is leaving the cluster, it is stopped first, and
//! its successor starts afterwards. If its node is down and has its data, the task is left alone
//! until the node returns.

use model::{SnapshotStage, Task, TaskState};
use spec::Timestamp;
use store::View;

use super::draft::Draft;
use super::extension::is_in_background;
use super::members;
use super::proof::{self, FailureResponse};
use super::releases;
use super::rules::Rules;
use super::slots::{
    NodeCondition, SlotTasks, has_ended, may_live, node_condition, node_name, serves,
};
use super::task_condition::{TaskCondition, is_active, must_change_node, task_condition};
use crate::moves;
use crate::restart::{self, RestartDecision};
use crate::{data, pod, shutdown};

/// The reason for stopping the tasks of a node that is leaving the cluster.
pub(super) const NODE_LEAVES: &str = "is leaving the cluster";
/// The reason for moving a task to spread its service evenly.
pub(super) const REBALANCED: &str = "rebalanced";

/// Takes the next step for the tasks of a slot, oldest first. Returns whether there was one.
pub(super) fn reconcile_slot<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    slot: &[&'a Task],
) -> bool {
    let current = SlotTasks::of(slot);
    for task in &current.surplus {
        draft.take_out(task, None, TaskState::Shutdown, "replaced by a newer task");
    }

    if stop_at_once(draft, &current) {
        return true;
    }

    let changed = match (current.older, current.newest) {
        (_, None) => false,
        (_, Some(task)) if rules.retries(task) => {
            retry(draft, rules, slot, task);
            true
        }
        (_, Some(task)) if let Some(retreat) = proof::retreat(draft.view, &draft.service, slot) => {
            let reason = "the update has failed, so the old version serves";
            match retreat {
                FailureResponse::StopNewTask => {
                    draft.take_out(task, None, TaskState::Shutdown, reason)
                }
                FailureResponse::Restore(revision) => {
                    replace(draft, rules, slot, task, revision, reason)
                }
            }
            proof::note_retreat(&mut draft.service);
            true
        }
        (None, Some(task)) => reconcile_one(draft, rules, slot, task),
        (Some(older), Some(newest)) => reconcile_two(draft, rules, slot, older, newest),
    };
    changed || !current.surplus.is_empty()
}

/// Replaces a failed task at once, because the operator has repeated the command. The count of
/// attempts begins again.
fn retry<'a>(draft: &mut Draft<'a, '_>, rules: &Rules<'a>, slot: &[&'a Task], task: &'a Task) {
    let mut next = Task {
        attempt: 0,
        window_start: Timestamp::EPOCH,
        not_before: None,
        delay_ms: 0,
        ..successor_of(draft, rules, task, task.revision)
    };
    let desired = initial_state(draft, rules, slot, &next, None);
    next.set_desired_state(desired);
    draft.add(next);
    draft.end(task, TaskState::Shutdown, "");
}

/// Stops tasks whose node leaves the cluster or shuts down, or whose volumes are outdated or being
/// replaced. Returns whether there were any.
fn stop_at_once<'a>(draft: &mut Draft<'a, '_>, current: &SlotTasks<'a>) -> bool {
    let mut found = false;
    for task in current.tasks() {
        let (reason, drains) = if !has_ended(task)
            && node_condition(draft.view, &task.node_id) == NodeCondition::Leaving
        {
            let node = node_name(draft.view, &task.node_id);
            (format!("node {node} {NODE_LEAVES}"), true)
        } else if let Some(reason) = data::reason_to_stop(draft.view, &draft.service, task) {
            // The only task still gets connections while it drains. On an outdated volume, what
            // they write would be lost.
            let drains =
                data::is_relocated(draft.view, task) || data::slot_count(&draft.service) > 1;
            (reason.to_owned(), drains)
        } else if let Some(reason) = shutdown::reason_to_stop(draft.view, task) {
            (reason, true)
        } else {
            continue;
        };

        if drains {
            draft.take_out(task, None, TaskState::Shutdown, &reason)
        } else {
            draft.end(task, TaskState::Shutdown, &reason)
        }
        found = true;
    }
    found
}

/// Replaces a task by one of the given revision: start-first if both may run together, otherwise
/// stop-first. If no new task can run on its node, the old one stays until there is another node.
pub(super) fn replace<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    slot: &[&'a Task],
    task: &'a Task,
    revision: u64,
    reason: &str,
) {
    let runs = task.is_live() && may_live(draft.view, task);
    let overlaps = rules.may_overlap(task.revision, revision);
    // The old task runs on while its successor still needs another node, while the successor of a
    // task without connections is prepared, or while it has transfers. `take_over` stops it later.
    let stays = runs
        && (must_change_node(draft, rules, task, revision)
            || rules.takes_turns(task.revision, revision)
            || (!overlaps && draft.postpone_stop(task, draft.now)));
    let beside = runs && overlaps && (stays || rules.has_room(revision));

    let mut next = successor_of(draft, rules, task, revision);
    let desired = initial_state(draft, rules, slot, &next, beside.then_some(task));
    next.set_desired_state(desired);
    draft.add(next);

    if !beside && !stays {
        draft.take_out(task, None, TaskState::Shutdown, reason);
    }
}

/// Restarts a task that has ended, as its policy says. Returns whether it did. A task that failed
/// while it waited for its own delay is restarted after that delay.
pub(super) fn start_successor<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    slot: &[&'a Task],
    task: &'a Task,
    beside: Option<&'a Task>,
) -> bool {
    if let Some(not_before) = task.delayed_until(draft.now) {
        draft.recheck_at(not_before);
        return false;
    }

    let policy = rules.restart(task.revision);
    let not_before = match restart::next(&policy, task, draft.now) {
        RestartDecision::Never(_) => return false,
        RestartDecision::Now => None,
        RestartDecision::At(at) => Some(at),
    };

    let mut next = successor_of(draft, rules, task, rules.kept(task));
    next.not_before = not_before;
    next.is_restart = true;
    next.delay_ms = spec::duration::whole_millis(restart::pause(&policy, task));
    (next.attempt, next.window_start) = restart::history(&policy, task, draft.now);
    let desired = initial_state(draft, rules, slot, &next, beside);
    next.set_desired_state(desired);
    draft.add(next);

    draft.end(task, TaskState::Shutdown, "");
    true
}

/// Starts a waiting task if it may start now. Returns whether it did.
pub(super) fn release<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    slot: &[&'a Task],
    task: &'a Task,
    beside: Option<&'a Task>,
) -> bool {
    let starts = task.desired_state() < TaskState::Running
        && initial_state(draft, rules, slot, task, beside) == TaskState::Running;
    if starts {
        draft.release(task);
    }
    starts
}

/// Returns the desired state of a new task: running if it may start at once, otherwise ready.
/// `beside` is the task that it replaces start-first.
pub(super) fn initial_state<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    slot: &[&'a Task],
    next: &Task,
    beside: Option<&'a Task>,
) -> TaskState {
    if let Some(not_before) = next.delayed_until(draft.now) {
        draft.recheck_at(not_before);
        return TaskState::Ready;
    }

    let view = draft.view;
    if !rules.may_start(next.revision)
        || rules.waits_for_first(next)
        || slot
            .iter()
            .any(|task| blocks_start(view, task, next, beside))
        || !pod::may_start(view, &draft.service, next)
    {
        return TaskState::Ready;
    }

    // The tasks of a release wait for the snapshot of their volumes.
    let is_release = next.revision == draft.service.revision
        || (next.revision != rules.goal && !rules.has_started(next.revision));
    if is_release && draft.service.release.pending.is_some() {
        releases::advance(
            &mut draft.service,
            SnapshotStage::Copied,
            SnapshotStage::Finishing,
        );
        return TaskState::Ready;
    }
    TaskState::Running
}

/// Whether `task` has to end before `next`, a task of the same slot, may start.
fn blocks_start(view: &View, task: &Task, next: &Task, beside: Option<&Task>) -> bool {
    // If their node is lost, both would run when it returns.
    let shares_volumes =
        task.node_id == next.node_id && !task.writes.is_empty() && !has_ended(task);

    task.id != next.id
        && beside.is_none_or(|beside| beside.id != task.id)
        && (may_live(view, task) || shares_volumes)
        && !is_in_background(view, task)
}

/// Takes the next step for a slot with one current task. Returns whether there was one.
fn reconcile_one<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    slot: &[&'a Task],
    task: &'a Task,
) -> bool {
    match task_condition(draft, rules, task) {
        TaskCondition::Ended => start_successor(draft, rules, slot, task, None),
        TaskCondition::Lost => {
            restart_elsewhere(draft, rules, slot, task, None);
            draft.give_up(task);
            true
        }
        TaskCondition::MustMove(reason) => {
            replace(draft, rules, slot, task, rules.kept(task), &reason);
            true
        }
        TaskCondition::Active if never_started(rules, task) => {
            let reason = format!(
                "superseded by revision {} before it was started",
                rules.goal
            );
            replace(draft, rules, slot, task, rules.goal, &reason);
            true
        }
        // The reason to stop the task is gone, for example because the service was scaled up again.
        TaskCondition::Active if task.draining_since.is_some() => {
            draft.take_back(task);
            true
        }
        TaskCondition::Active => release(draft, rules, slot, task, None),
    }
}

/// Takes the next step for a slot in which `newest` is to replace `older`. Returns whether there
/// was one.
fn reconcile_two<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    slot: &[&'a Task],
    older: &'a Task,
    newest: &'a Task,
) -> bool {
    // The older task is not restarted, because it has a successor already.
    if matches!(task_condition(draft, rules, older), TaskCondition::Ended) {
        draft.end(older, TaskState::Shutdown, "");
        return true;
    }
    if matches!(task_condition(draft, rules, older), TaskCondition::Lost) {
        draft.give_up(older);
        return true;
    }

    // The goal has changed again. A superseded task that serves still takes over, unless the older
    // one has the wanted revision.
    let superseded = newest.revision != older.revision && newest.revision != rules.goal;
    if superseded && (older.revision == rules.goal || !serves(draft.view, newest)) {
        keep_older(draft, rules, older, newest);
        return true;
    }

    let beside = (!stops_first(rules, older, newest)).then_some(older);
    let needs_successor = !can_stay(draft, rules, older, newest);
    // A failed move is undone only if the older task can stay on its node.
    if !needs_successor && let Some(why) = moves::failure(draft.view, newest, draft.now) {
        draft.take_out(newest, Some(older), TaskState::Shutdown, why);
        return true;
    }

    match task_condition(draft, rules, newest) {
        TaskCondition::Ended if needs_successor => {
            start_successor(draft, rules, slot, newest, beside)
        }
        TaskCondition::Ended => {
            draft.end(newest, TaskState::Shutdown, "");
            true
        }
        TaskCondition::Lost => {
            if needs_successor {
                restart_elsewhere(draft, rules, slot, newest, beside);
            }
            draft.give_up(newest);
            true
        }
        // A task that serves takes over first, and is moved later.
        TaskCondition::MustMove(reason) if !serves(draft.view, newest) => {
            // It may be draining, and nodes may still send requests to it.
            draft.take_out(newest, None, TaskState::Shutdown, &reason);
            if needs_successor && draft.waits_for(&[newest]).is_none() {
                restart_elsewhere(draft, rules, slot, newest, beside);
            }
            true
        }
        TaskCondition::MustMove(_) | TaskCondition::Active => {
            take_over(draft, rules, slot, older, newest)
        }
    }
}

/// Stops the newer of two tasks, which is no longer needed. The older one must serve first.
fn keep_older<'a>(draft: &mut Draft<'a, '_>, rules: &Rules<'a>, older: &'a Task, newest: &'a Task) {
    if older.draining_since.is_some() {
        draft.take_back(older);
        return;
    }

    // Stopping the only task that serves would leave a gap until the older one does.
    let serving = serves(draft.view, older);
    let is_coming = older.is_live() && !serving;
    if is_coming && serves(draft.view, newest) {
        return;
    }

    let reason = format!("superseded by revision {}", rules.goal);
    let successor = serving.then_some(older);
    draft.take_out(newest, successor, TaskState::Shutdown, &reason);
}

/// Lets the newer of two tasks replace the older one. Returns whether there was a step to take.
fn take_over<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    slot: &[&'a Task],
    older: &'a Task,
    newest: &'a Task,
) -> bool {
    if newest.draining_since.is_some() {
        draft.take_back(newest);
        return true;
    }

    // The reason for the move is gone, and the successor has not started yet.
    if newest.desired_state() < TaskState::Running && can_stay(draft, rules, older, newest) {
        draft.end(newest, TaskState::Shutdown, "the older task stays");
        return true;
    }

    // The old task stays until the new revision is proven, because the update may still fail.
    let overlap = rules.may_overlap(older.revision, newest.revision);
    let serving = serves(draft.view, newest);
    if rules.awaits_proof(older, newest) && serving && overlap && is_active(draft, rules, older) {
        return false;
    }

    if serving
        && overlap
        && let Some(at) = move_lasts_at(draft, rules, older, newest)
    {
        // The slot counts as changing, or a rollout would stop a successor that gets requests.
        draft.recheck_at(at);
        return true;
    }

    // The old task stops when its successor serves, or earlier if they can't run together.
    let first = stops_first(rules, older, newest);
    let makes_way = first && can_follow(draft, rules, older, newest);
    if makes_way && draft.postpone_stop(older, newest.meta.created_at) {
        return false;
    }
    if makes_way && members::is_held(draft, older) {
        return false;
    }
    if serving || makes_way {
        let reason = replacement_reason(draft, rules, older, newest);
        let successor = serving.then_some(newest);
        draft.take_out(older, successor, TaskState::Shutdown, &reason);
        return true;
    }

    if older.draining_since.is_some() {
        // Its successor no longer serves, or has lost its node.
        draft.take_back(older);
        return true;
    }
    release(draft, rules, slot, newest, (!first).then_some(older))
}

/// Whether the successor has come far enough for the older task to stop first.
fn can_follow(draft: &Draft<'_, '_>, rules: &Rules<'_>, older: &Task, newest: &Task) -> bool {
    if rules.takes_turns(older.revision, newest.revision) {
        // The tasks don't conflict, so the older one works on until its successor could start.
        newest.status.state() >= TaskState::Ready && !newest.is_delayed(draft.now)
    } else {
        // A task that has to leave its node stays until its successor has another one.
        newest.status.state() >= TaskState::Assigned
            || !must_change_node(draft, rules, older, newest.revision)
    }
}

/// Returns the reason that is shown for a task whose successor takes over.
fn replacement_reason(
    draft: &Draft<'_, '_>,
    rules: &Rules<'_>,
    older: &Task,
    newest: &Task,
) -> String {
    if newest.revision != older.revision {
        format!("replaced by a task of revision {}", newest.revision)
    } else if spreads(rules, older, newest) && is_active(draft, rules, older) {
        REBALANCED.to_owned()
    } else {
        "moved to another node".to_owned()
    }
}

/// Returns until when a task that moves stays beside its successor, which may yet fail on its node.
/// `None` if the successor has lasted, or if the older task has to stop in any case.
fn move_lasts_at(
    draft: &Draft<'_, '_>,
    rules: &Rules<'_>,
    older: &Task,
    newest: &Task,
) -> Option<Timestamp> {
    let node = draft.view.nodes().get(&older.node_id)?;
    let can_wait = serves(draft.view, older) && node.status.shutdown.is_none();
    if newest.revision != older.revision || !can_wait {
        return None;
    }

    if moves::is_unproven(draft.view, newest, draft.now) {
        return Some(draft.now + moves::PROBING_TIME);
    }
    rules.lasts_at(newest)
}

/// Whether the old task stops before the new one starts, because they can't run together or there
/// is no room for both.
fn stops_first(rules: &Rules<'_>, older: &Task, newest: &Task) -> bool {
    !rules.may_overlap(older.revision, newest.revision)
        || (older.draining_since.is_some() && !rules.has_room(newest.revision))
}

/// Replaces a task that has lost its node. The task has not failed, so the restart policy doesn't
/// apply.
fn restart_elsewhere<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    slot: &[&'a Task],
    task: &'a Task,
    beside: Option<&'a Task>,
) {
    let mut next = successor_of(draft, rules, task, rules.kept(task));
    let desired = initial_state(draft, rules, slot, &next, beside);
    next.set_desired_state(desired);
    draft.add(next);
}

/// Returns the successor of a task. If the revision is the same, it keeps the restart history and
/// the rest of the delay.
fn successor_of(draft: &Draft<'_, '_>, rules: &Rules<'_>, task: &Task, revision: u64) -> Task {
    let mut next = Task {
        revision,
        slot: task.slot,
        job_iteration: task.job_iteration,
        ..Task::default()
    };
    if rules.per_node {
        next.node_id.clone_from(&task.node_id);
    }

    if revision == task.revision {
        next.attempt = task.attempt;
        next.window_start = task.window_start;
        if task.is_delayed(draft.now) {
            next.not_before = task.not_before;
            next.delay_ms = task.delay_ms;
        }
    }
    next
}

/// Whether a task waits at the gate of an outdated revision.
fn never_started(rules: &Rules<'_>, task: &Task) -> bool {
    task.revision != rules.goal
        && task.desired_state() < TaskState::Running
        && !rules.may_start(task.revision)
        && !rules.has_started(task.revision)
}

/// Whether the reason to move the older task is gone. Its successor is then neither started nor
/// replaced.
fn can_stay(draft: &Draft<'_, '_>, rules: &Rules<'_>, older: &Task, newest: &Task) -> bool {
    newest.revision == older.revision
        && !spreads(rules, older, newest)
        && is_active(draft, rules, older)
}

/// Whether a move should be finished because it spreads the service over the nodes.
fn spreads(rules: &Rules<'_>, older: &Task, newest: &Task) -> bool {
    let leaves_node = newest.is_wanted()
        && newest.status.state() != TaskState::Pending
        && newest.node_id != older.node_id;
    rules.rebalances() || (rules.is_on_one_node && leaves_node)
}
