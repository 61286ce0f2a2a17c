//! One task on each node that fits.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{Node, Task, TaskState};

use super::draft::Draft;
use super::rolling::KeptSlot;
use super::rules::Rules;
use super::slot::{NODE_LEAVES, initial_state, reconcile_slot};
use super::slots::{NodeCondition, SlotTasks, Slots, condition_of, node_condition, node_name};
use crate::{scheduler, shutdown};

/// How soon to check again whether a full node has room.
pub(super) const RETRY_AFTER: Duration = Duration::from_secs(15);

/// What may be done with the tasks of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SlotAction {
    /// What its slot needs.
    Reconcile,
    /// Leave it as it is: the node takes no new tasks, or can't be reached.
    Leave,
    /// End the tasks.
    End,
}

/// Keeps one task on each suitable node. `may_grow` says whether missing tasks may be created.
pub(super) fn keep_slots<'s, 'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    slots: &'s Slots<'a>,
    may_grow: bool,
) -> Vec<KeptSlot<'s, 'a>> {
    let mut kept = Vec::new();
    let mut known = BTreeMap::<&str, &[&'a Task]>::new();
    for slot in slots.iter() {
        if slot[0].slot > 0 || slot[0].job_iteration > 0 {
            // These are from before the service was global.
            for task in slot {
                draft.take_out(
                    task,
                    None,
                    TaskState::Remove,
                    "the mode of its service has changed",
                );
            }
            continue;
        }
        known.insert(&slot[0].node_id, slot);
        if SlotTasks::of(slot).newest.is_some()
            && slot_action(draft, rules, slot) == SlotAction::Reconcile
        {
            let changed = reconcile_slot(draft, rules, slot);
            kept.push(KeptSlot { slot, changed });
        }
    }
    if may_grow {
        let is_missing = |node: &Node| {
            let slot = known.get(node.id.as_str());
            slot.is_none_or(|slot| SlotTasks::of(slot).newest.is_none())
        };
        for node in nodes_without_task(draft, rules, is_missing) {
            let tasks = known.get(node).copied().unwrap_or_default();
            add(draft, rules, tasks, node, 0);
        }
    }
    kept
}

/// What to do with the task of a node. If the node is drained, gone or no longer suitable, its task
/// is stopped.
pub(super) fn slot_action<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    slot: &[&'a Task],
) -> SlotAction {
    let node_id = &slot[0].node_id;
    let current = SlotTasks::of(slot);
    for task in current.tasks() {
        if let Some(reason) = shutdown::reason_to_stop(draft.view, task) {
            draft.take_out(task, None, TaskState::Shutdown, &reason);
        }
    }

    let reason = match node_condition(draft.view, node_id) {
        NodeCondition::Down | NodeCondition::Paused => return SlotAction::Leave,
        NodeCondition::Gone => {
            for task in current.tasks() {
                draft.give_up(task);
            }
            return SlotAction::End;
        }
        NodeCondition::Draining => "is drained",
        NodeCondition::Leaving => NODE_LEAVES,
        NodeCondition::Active => {
            let node = draft.view.nodes().get(node_id);
            let suits = |revision| node.is_none_or(|node| rules.suits(revision, node));
            // An update drains the task of a node that the new revision doesn't run on.
            let stays = |task: &Task| {
                suits(task.revision) && (task.draining_since.is_none() || suits(rules.goal))
            };
            if current.newest.is_none_or(stays) {
                return SlotAction::Reconcile;
            }
            "no longer satisfies the constraints"
        }
    };
    let reason = format!("node {} {reason}", node_name(draft.view, node_id));
    for task in current.tasks() {
        draft.take_out(task, None, TaskState::Shutdown, &reason);
    }
    SlotAction::End
}

/// IDs of nodes that should have a task and don't.
pub(super) fn nodes_without_task<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    is_missing: impl Fn(&Node) -> bool,
) -> Vec<&'a str> {
    let Some(revision) = rules.revision(rules.goal) else {
        return Vec::new();
    };
    let view = draft.view;
    let mut nodes = Vec::new();
    let mut is_full = false;
    for node in view.nodes().iter() {
        let is_ready = node.status.state() == model::NodeState::Ready
            && condition_of(node) == NodeCondition::Active;
        if !is_ready || !is_missing(node) || !rules.suits(rules.goal, node) {
            continue;
        }
        match scheduler::fits(view, revision, node) {
            Ok(()) => nodes.push(node.id.as_str()),
            Err(_) => is_full = true,
        }
    }
    if is_full {
        draft.recheck_at(draft.now + RETRY_AFTER);
    }
    nodes
}

/// Gives a node a task.
pub(super) fn add<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    tasks: &[&'a Task],
    node_id: &str,
    job_iteration: u64,
) {
    let mut task = Task {
        node_id: node_id.to_owned(),
        revision: rules.goal,
        job_iteration,
        ..Task::default()
    };
    let desired = initial_state(draft, rules, tasks, &task, None);
    task.set_desired_state(desired);
    draft.add(task);
}
