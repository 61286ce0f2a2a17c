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

use model::{Node, SnapshotStage, Task, TaskState};
use spec::Timestamp;

use super::draft::Draft;
use super::overtime::is_in_background;
use super::proof::{self, FailureResponse};
use super::releases;
use super::rules::Rules;
use super::slots::{
    NodeCondition, SlotTasks, condition_and_node, has_ended, is_runnable, may_live, node_condition,
    node_name, serves,
};
use crate::moves;
use crate::restart::{self, RestartDecision};
use crate::{data, pod, shutdown};

/// Why tasks of a node that is leaving the cluster stop.
pub(super) const NODE_LEAVES: &str = "is leaving the cluster";
/// Why a task was moved to spread its service evenly.
pub(super) const REBALANCED: &str = "rebalanced";

/// What a task has come to, its node considered.
enum TaskCondition {
    /// It ran, or will.
    Active,
    /// The task has ended.
    Ended,
    /// Nothing is known of it.
    Lost,
    /// Its node is not for it any more: why.
    MustMove(String),
}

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

/// Replaces a task that has failed, without a delay and without its count of attempts.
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
            (
                format!(
                    "node {} {NODE_LEAVES}",
                    node_name(draft.view, &task.node_id)
                ),
                true,
            )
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

/// The desired state of a new task: running if it may start at once, otherwise ready.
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
    // If their node is lost, both would run when it returns.
    let shares_volumes = |task: &Task| {
        task.node_id == next.node_id && !task.writes.is_empty() && !task.status.state().is_final()
    };
    let in_the_way = |task: &&Task| {
        task.id != next.id
            && beside.is_none_or(|beside| beside.id != task.id)
            && (may_live(view, task) || shares_volumes(task))
            && !is_in_background(view, task)
    };
    if !rules.may_start(next.revision)
        || rules.waits_for_first(next)
        || slot.iter().any(in_the_way)
        || !pod::may_start(view, &draft.service, next)
    {
        return TaskState::Ready;
    }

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
        TaskCondition::Active if task.draining_since.is_some() => {
            draft.take_back(task);
            true
        }
        TaskCondition::Active => release(draft, rules, slot, task, None),
    }
}

fn reconcile_two<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    slot: &[&'a Task],
    older: &'a Task,
    newest: &'a Task,
) -> bool {
    if matches!(task_condition(draft, rules, older), TaskCondition::Ended) {
        draft.end(older, TaskState::Shutdown, "");
        return true;
    }
    if matches!(task_condition(draft, rules, older), TaskCondition::Lost) {
        draft.give_up(older);
        return true;
    }
    let superseded = newest.revision != older.revision && newest.revision != rules.goal;
    if superseded && (older.revision == rules.goal || !serves(draft.view, newest)) {
        keep_older(draft, rules, older, newest);
        return true;
    }
    let beside = (!stops_first(rules, older, newest)).then_some(older);
    let needs_successor = !can_stay(draft, rules, older, newest);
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

/// The newer of two tasks is no longer needed. The older one must serve before the newer one stops.
fn keep_older<'a>(draft: &mut Draft<'a, '_>, rules: &Rules<'a>, older: &'a Task, newest: &'a Task) {
    if older.draining_since.is_some() {
        draft.take_back(older);
        return;
    }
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
    let overlap = rules.may_overlap(older.revision, newest.revision);
    if newest.desired_state() < TaskState::Running && can_stay(draft, rules, older, newest) {
        draft.end(newest, TaskState::Shutdown, "the older task stays");
        return true;
    }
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
    let first = stops_first(rules, older, newest);
    let can_follow = if rules.takes_turns(older.revision, newest.revision) {
        newest.status.state() >= TaskState::Ready && !newest.is_delayed(draft.now)
    } else {
        newest.status.state() >= TaskState::Assigned
            || !must_change_node(draft, rules, older, newest.revision)
    };
    if first && can_follow && draft.postpone_stop(older, newest.meta.created_at) {
        return false;
    }
    if serving || (first && can_follow) {
        let reason = match newest.revision == older.revision {
            true if spreads(rules, older, newest) && is_active(draft, rules, older) => {
                REBALANCED.to_owned()
            }
            true => "moved to another node".to_owned(),
            false => format!("replaced by a task of revision {}", newest.revision),
        };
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

/// Whether a new task must run on another node than this one, so that they can't conflict.
fn must_change_node(draft: &Draft<'_, '_>, rules: &Rules<'_>, task: &Task, revision: u64) -> bool {
    let (node_condition, node) = node_for(draft, task);
    match node_condition {
        NodeCondition::Paused | NodeCondition::Draining | NodeCondition::Leaving => true,
        NodeCondition::Active => {
            node.is_some_and(|node| !rules.suits(revision, node))
                || data::is_displaced(draft.view, &draft.service, task)
                || (rules.is_in_pod
                    && pod::reason_to_move(draft.view, &draft.service, task).is_some())
        }
        NodeCondition::Down | NodeCondition::Gone => false,
    }
}

/// Replaces a task that was lost through no fault of its own.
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

/// The successor of a task. If the revision is the same, it keeps the restart history and the rest
/// of the delay.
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
        (next.attempt, next.window_start) = (task.attempt, task.window_start);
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

/// Whether a move is worth finishing only to spread the service.
fn spreads(rules: &Rules<'_>, older: &Task, newest: &Task) -> bool {
    let leaves_node = newest.is_wanted()
        && newest.status.state() != TaskState::Pending
        && newest.node_id != older.node_id;
    rules.rebalances() || (rules.is_on_one_node && leaves_node)
}

fn is_active(draft: &Draft<'_, '_>, rules: &Rules<'_>, task: &Task) -> bool {
    matches!(task_condition(draft, rules, task), TaskCondition::Active)
}

fn task_condition(draft: &Draft<'_, '_>, rules: &Rules<'_>, task: &Task) -> TaskCondition {
    if task.status.state() == TaskState::Orphaned {
        return TaskCondition::Lost;
    }
    if !has_ended(task) {
        return condition_on_node(draft, rules, task);
    }

    // Others mount the volumes of its container, so it runs again where they can run.
    let lends_volumes =
        rules.is_owner && !rules.is_job && task.status.state() == TaskState::Complete;
    match lends_volumes.then(|| condition_on_node(draft, rules, task)) {
        Some(TaskCondition::Active) | None => TaskCondition::Ended,
        Some(condition) => condition,
    }
}

/// Says whether a task can stay on its node.
fn condition_on_node(draft: &Draft<'_, '_>, rules: &Rules<'_>, task: &Task) -> TaskCondition {
    let view = draft.view;
    debug_assert!(is_runnable(task), "only those are asked about");
    let (node_condition, node) = node_for(draft, task);
    match node_condition {
        NodeCondition::Down
            if may_live(view, task) || data::is_stranded(view, &draft.service, task) =>
        {
            TaskCondition::Active
        }
        NodeCondition::Down | NodeCondition::Gone => TaskCondition::Lost,
        _ if data::is_displaced(view, &draft.service, task) => {
            TaskCondition::MustMove("its slot was moved to another node".to_owned())
        }
        _ if node.is_some_and(|node| node.status.shutdown.is_some()) => {
            TaskCondition::MustMove(shutdown::reason(view, &task.node_id))
        }
        NodeCondition::Draining | NodeCondition::Leaving => {
            let node = node_name(view, &task.node_id);
            TaskCondition::MustMove(format!("node {node} is drained"))
        }
        NodeCondition::Active | NodeCondition::Paused => match node {
            Some(node) if !rules.suits(task.revision, node) => {
                let node = node_name(view, &task.node_id);
                TaskCondition::MustMove(format!("node {node} no longer satisfies the constraints"))
            }
            _ if rules.is_in_pod
                && let Some(reason) = pod::reason_to_move(view, &draft.service, task) =>
            {
                TaskCondition::MustMove(reason)
            }
            _ => TaskCondition::Active,
        },
    }
}

/// The node of a task, and what it is to that task.
fn node_for<'a>(draft: &Draft<'a, '_>, task: &Task) -> (NodeCondition, Option<&'a Node>) {
    match condition_and_node(draft.view, &task.node_id) {
        (NodeCondition::Draining, node)
            if data::ignores_drain(draft.view, &draft.service, task) =>
        {
            (NodeCondition::Active, node)
        }
        other => other,
    }
}
