//! The tasks of a service by slot, and the condition of their nodes. What a lost node last reported
//! may be outdated.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Availability, Node, NodeState, Task, TaskState};
use store::View;

/// The tasks of a service, sorted by slot and age.
#[derive(Clone)]
pub(crate) struct Slots<'a>(Vec<&'a Task>);

impl<'a> Slots<'a> {
    /// Returns the slots of a service.
    pub(crate) fn of(view: &'a View, service_id: &str) -> Self {
        let mut tasks: Vec<&Task> = view.tasks_of(service_id).map(Arc::as_ref).collect();
        tasks.sort_by(|one, other| {
            let age = |task: &Task| (task.meta.created_at, task.attempt);
            (key(one), age(one), &one.id).cmp(&(key(other), age(other), &other.id))
        });
        Slots(tasks)
    }

    /// Returns the tasks of all slots.
    pub(crate) fn tasks(&self) -> &[&'a Task] {
        &self.0
    }

    /// Returns the slots except those with these numbers.
    pub(crate) fn without(&self, numbers: &BTreeSet<u64>) -> Self {
        let tasks = self.0.iter().copied();
        Slots(tasks.filter(|task| !numbers.contains(&task.slot)).collect())
    }

    /// Splits the tasks into those that are chosen and the others.
    pub(crate) fn partition(&self, is_chosen: impl Fn(&Task) -> bool) -> (Self, Self) {
        let (chosen, others) = self.0.iter().partition(|task| is_chosen(task));
        (Slots(chosen), Slots(others))
    }

    /// Returns the ID of the node, if several slots run and all do so on the same one. A successor
    /// doesn't count until it has taken over.
    pub(crate) fn only_node(&self) -> Option<&'a str> {
        let mut nodes = self.iter().filter_map(|slot| {
            let task = slot
                .iter()
                .find(|task| task.is_wanted() && task.is_live())?;
            Some(task.node_id.as_str())
        });

        let first = nodes.next()?;
        (nodes.next()? == first && nodes.all(|node| node == first)).then_some(first)
    }

    /// The tasks of each slot, oldest first. There are no empty slots.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &[&'a Task]> {
        self.0.chunk_by(|one, other| key(one) == key(other))
    }
}

/// What identifies a slot: its number, or the node of a global service.
pub(crate) fn key(task: &Task) -> (u64, &str) {
    match task.slot {
        0 => (0, task.node_id.as_str()),
        slot => (slot, ""),
    }
}

/// What people call a slot.
pub(crate) fn slot_name(task: &Task) -> String {
    match task.slot {
        0 => format!("the task of node {}", task.node_id),
        slot => format!("slot {slot}"),
    }
}

/// The tasks of a slot that should run, including ended ones without a successor.
#[derive(Default)]
pub(crate) struct SlotTasks<'a> {
    /// The newest of them.
    pub(crate) newest: Option<&'a Task>,
    /// The one that it is to replace once it runs.
    pub(crate) older: Option<&'a Task>,
    /// Any further tasks: there should be none.
    pub(crate) surplus: Vec<&'a Task>,
}

impl<'a> SlotTasks<'a> {
    /// Picks the current tasks from all tasks of a slot, which are given oldest first.
    pub(crate) fn of(slot: &[&'a Task]) -> Self {
        let mut current = SlotTasks::default();
        for task in slot.iter().rev().filter(|task| is_runnable(task)) {
            match (current.newest, current.older) {
                (None, _) => current.newest = Some(task),
                (_, None) => current.older = Some(task),
                _ => current.surplus.push(task),
            }
        }
        current
    }

    /// Returns the newest task, the older one and any surplus ones.
    pub(crate) fn tasks(&self) -> impl Iterator<Item = &'a Task> {
        let pair = self.newest.into_iter().chain(self.older);
        pair.chain(self.surplus.iter().copied())
    }
}

/// Whether a task should run. This includes ended tasks that have no successor.
pub(crate) fn is_runnable(task: &Task) -> bool {
    task.desired_state() <= TaskState::Running
}

/// Whether a task will never run again.
pub(crate) fn has_ended(task: &Task) -> bool {
    task.status.state().is_final()
}

/// What a node is to its tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeCondition {
    /// The node's tasks run.
    Active,
    /// The node's tasks run, but it gets no new ones.
    Paused,
    /// The node's tasks have to leave it.
    Draining,
    /// The node is leaving the cluster: tasks stop before their successors start.
    Leaving,
    /// Nothing is known of them.
    Down,
    /// The node has left or was removed, and runs nothing any more.
    Gone,
}

/// The condition of a task's node. Without a node, it is [`NodeCondition::Active`].
pub(crate) fn node_condition(view: &View, node_id: &str) -> NodeCondition {
    condition_and_node(view, node_id).0
}

/// Returns the condition of a task's node, and the node itself if there is one.
pub(crate) fn condition_and_node<'a>(
    view: &'a View,
    node_id: &str,
) -> (NodeCondition, Option<&'a Node>) {
    if node_id.is_empty() {
        return (NodeCondition::Active, None);
    }
    match view.nodes().get(node_id) {
        None => (NodeCondition::Gone, None),
        Some(node) => (condition_of(node), Some(node)),
    }
}

/// What a node is to its tasks.
pub(crate) fn condition_of(node: &Node) -> NodeCondition {
    match (node.status.state(), node.spec.availability()) {
        (NodeState::Down, _) => NodeCondition::Down,
        (NodeState::Disconnected, _) => NodeCondition::Gone,
        _ if node.pending => NodeCondition::Paused,
        (_, Availability::Drain) if node.leaving_since.is_some() => NodeCondition::Leaving,
        (_, Availability::Drain) => NodeCondition::Draining,
        (_, Availability::Pause) => NodeCondition::Paused,
        _ if node.status.shutdown.is_some() => NodeCondition::Paused,
        _ if node.disk_fault().is_some() => NodeCondition::Paused,
        (_, Availability::Active) => NodeCondition::Active,
    }
}

/// What people call a node.
pub(crate) fn node_name(view: &View, node_id: &str) -> String {
    match view.nodes().get(node_id) {
        Some(node) if !node.description.hostname.is_empty() => node.description.hostname.clone(),
        _ => node_id.to_owned(),
    }
}

/// Whether a task may have a process now or soon. On a lost node, only one with a lease is waited
/// for.
pub(crate) fn may_live(view: &View, task: &Task) -> bool {
    !has_ended(task)
        && task.status.state() >= TaskState::Assigned
        && match condition_and_node(view, &task.node_id) {
            (NodeCondition::Down, Some(node)) => !node.status.fenced && has_lease(view, task),
            (condition, _) => condition != NodeCondition::Gone,
        }
}

/// Whether a task is killed when its node loses the managers.
pub(crate) fn has_lease(view: &View, task: &Task) -> bool {
    let revision = view.revision(&task.service_id, task.revision);
    task.leased || revision.is_some_and(|revision| revision.task.placement.at_most_one)
}

/// Whether a task is running and receives requests.
pub(crate) fn serves(view: &View, task: &Task) -> bool {
    task.status.state() == TaskState::Running
        && task.status.routable
        && task.draining_since.is_none()
        && !matches!(
            node_condition(view, &task.node_id),
            NodeCondition::Down | NodeCondition::Gone
        )
}

/// Why a task has failed, if it has: `rejected: image x not found`.
pub(crate) fn failure(task: &Task) -> Option<String> {
    let status = &task.status;
    match status.state() {
        TaskState::Failed | TaskState::Rejected | TaskState::Orphaned => {}
        _ => return None,
    }
    Some(match (status.error.as_str(), status.exit_code) {
        ("", Some(code)) => format!("{}: exit code {code}", status.state()),
        ("", None) => status.state().to_string(),
        (error, _) => format!("{}: {error}", status.state()),
    })
}
