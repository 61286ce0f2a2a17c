//! Decides whether a working node may leave the cluster: its tasks move as in a drain, and their
//! successors have to last first. A removal can't be undone, and a drain can.
//!
//! Only tasks that have worked count.

use std::time::Duration;

use model::{Availability, Node, Service, Task, TaskState};
use spec::Timestamp;
use store::View;

use crate::service::slots::{NodeCondition, condition_of, failure, node_name};
use crate::{moves, rollout, stability};

/// How long the managers may take to create a successor, and then to find a node for it.
const PLACEMENT_TIME: Duration = Duration::from_secs(2);
/// How long a successor may take to run.
const START_TIMEOUT: Duration = Duration::from_mins(5);
/// A task that has stopped earlier than this is not a part of the node's departure.
const RECENT: Duration = Duration::from_mins(15);
/// One failure is normal, as while a dependency moves too.
const TOLERATED_FAILURES: usize = 1;

/// How far the tasks of a node have moved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Handover {
    /// The node has to be drained.
    NotBegun,
    /// A successor has yet to last.
    Moving,
    /// A successor doesn't work. The text names it, and says why.
    Failed(String),
    /// The node may leave.
    Complete,
}

/// Judges the tasks of a node that is about to leave.
pub fn handover(view: &View, node: &Node, now: Timestamp) -> Handover {
    let is_gone = matches!(
        condition_of(node),
        NodeCondition::Leaving | NodeCondition::Down | NodeCondition::Gone
    );
    if is_gone || node.status.state().is_away() {
        return Handover::Complete;
    }

    let mut result = Handover::Complete;
    for task in view.tasks_on(&node.id) {
        let service = view.services().get(&task.service_id);
        let Some(service) = service.filter(|service| needs_successor(service, task, now)) else {
            continue;
        };
        if node.spec.availability() != Availability::Drain {
            if task.is_live() {
                return Handover::NotBegun;
            }
            continue;
        }

        match of_task(view, node, service, task, now) {
            Handover::Complete => {}
            failed @ Handover::Failed(_) => return failed,
            unfinished => result = unfinished,
        }
    }
    result
}

fn needs_successor(service: &Service, task: &Task, now: Timestamp) -> bool {
    let is_recent = match task.status.state() {
        TaskState::Running => true,
        TaskState::Shutdown => now < task.meta.updated_at + RECENT,
        _ => false,
    };
    let spec = &service.spec;
    let moves = !(spec.is_global() || spec.is_job() || spec.is_one_off());

    moves
        && is_recent
        && !service.removing
        && service.suspension.is_none()
        && has_lasted(service, task, now)
}

fn of_task(view: &View, node: &Node, service: &Service, task: &Task, now: Timestamp) -> Handover {
    let successors: Vec<&Task> = view
        .tasks_of(&service.id)
        .map(AsRef::as_ref)
        .filter(|other| other.slot == task.slot && other.meta.created_at > task.meta.created_at)
        // The tasks of a release that was undone have never taken its place.
        .filter(|other| other.revision == task.revision || other.revision == service.revision)
        .collect();
    let is_settled = |other: &&Task| {
        other.node_id == node.id
            || (has_lasted(service, other, now) && !moves::is_unproven(view, other, now))
    };
    if successors.iter().any(is_settled) {
        return Handover::Complete;
    }

    let failed = |other: &Task, why: &str| {
        let name = task.name(&service.spec.name);
        let node = node_name(view, &other.node_id);
        Handover::Failed(format!(
            "{name} doesn't work on {node} ({why}); see `minictl why {name}`"
        ))
    };
    let failures: Vec<(&Task, String)> = successors
        .iter()
        .filter_map(|other| Some((*other, failure(other)?)))
        .collect();
    let wanted = successors
        .iter()
        .find(|other| other.is_wanted() && !other.status.state().is_final());

    if let Some(other) = wanted
        && let Some(why) = moves::failure(view, other, now)
    {
        return failed(other, why);
    }
    if let Some((other, why)) = failures.first()
        && (failures.len() > TOLERATED_FAILURES || wanted.is_none())
    {
        return failed(other, why);
    }

    let since = wanted.map_or(node.meta.updated_at, |other| other.meta.created_at);
    let is_overdue = now >= since + PLACEMENT_TIME;
    match wanted {
        // It doesn't move, because its data stays. The callers name such data.
        None if is_overdue => Handover::Complete,
        None => Handover::Moving,
        Some(other)
            if other.node_id.is_empty() && is_overdue && !other.status.message.is_empty() =>
        {
            let name = task.name(&service.spec.name);
            Handover::Failed(format!(
                "no other node can run {name} ({})",
                other.status.message
            ))
        }
        Some(other) if other.status.state() < TaskState::Running && now > since + START_TIMEOUT => {
            failed(other, "it has not started")
        }
        Some(_) => Handover::Moving,
    }
}

/// Whether a task has run for as long as its service monitors new tasks, even if it has ended
/// since.
fn has_lasted(service: &Service, task: &Task, now: Timestamp) -> bool {
    let monitor = rollout::monitor_period(&service.spec.update_config());
    stability::has_lasted(&[task], task.revision, monitor, now)
}
