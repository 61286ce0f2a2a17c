//! Decides whether a task can stay as it is, given its own state and that of its node.

use model::{Node, Task, TaskState};

use super::draft::Draft;
use super::rules::Rules;
use super::slots::{
    NodeCondition, condition_and_node, has_ended, is_runnable, may_live, node_name,
};
use crate::{data, pod, shutdown};

/// The condition of a task, taking its node's state into account.
pub(super) enum TaskCondition {
    /// The task runs or will run, and can stay on its node.
    Active,
    /// The task has ended.
    Ended,
    /// Its node is down or gone, and the slot doesn't wait for it.
    Lost,
    /// The task has to leave its node, for this reason.
    MustMove(String),
}

/// Returns the condition of a task that should run.
pub(super) fn task_condition(
    draft: &Draft<'_, '_>,
    rules: &Rules<'_>,
    task: &Task,
) -> TaskCondition {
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

/// Returns the condition of a task as far as its node decides it.
fn condition_on_node(draft: &Draft<'_, '_>, rules: &Rules<'_>, task: &Task) -> TaskCondition {
    let view = draft.view;
    debug_assert!(is_runnable(task), "only those are asked about");

    let (node_condition, node) = node_for(draft, task);
    match node_condition {
        // A task with a lease may run until its node is fenced, and no other node has the data of
        // a stranded one. Neither can be replaced yet.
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

/// Whether a task has not ended, and can stay on its node.
pub(super) fn is_active(draft: &Draft<'_, '_>, rules: &Rules<'_>, task: &Task) -> bool {
    matches!(task_condition(draft, rules, task), TaskCondition::Active)
}

/// Whether a new task must run on another node than this one, so that they can't conflict.
pub(super) fn must_change_node(
    draft: &Draft<'_, '_>,
    rules: &Rules<'_>,
    task: &Task,
    revision: u64,
) -> bool {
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

/// Returns the condition of a task's node, and the node itself. A drained node counts as active for
/// a task whose volumes could not leave it.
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
