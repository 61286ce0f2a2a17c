//! Decides how the tasks of a node end when its host shuts down.
//!
//! 1. The node gets no new tasks, and each of its tasks gets a successor, as in a drain. Volumes
//!    don't move, so the successors of their tasks wait for the node's return.
//! 2. When no successor is on its way any more, and each [group](crate::groups) can do without its
//!    members on the node, the remaining services are stopped in waves, so that each can still
//!    reach what it uses.
//! 3. The node sends the last changes of its volumes. Then it waits for other nodes that are
//!    shutting down and need it, for the quorum or for a replica.
//!
//! The node repeats its [`ShutdownPhase`] in each heartbeat, and the leader answers with
//! [`advance`]. The node limits every wait by itself, because the leader may be gone at any time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{Node, NodeShutdown, Service, ShutdownPhase, Task, TaskState};
use spec::Timestamp;
use store::View;

use crate::data::{self, Locator};
use crate::groups;
use crate::scheduler::Scheduler;
use crate::service::slots::{may_live, node_name};

/// How long a task serves on while its successor starts on another node.
pub const MOVE_TIMEOUT: Duration = Duration::from_secs(90);

/// How long a host waits for a group. Another server needs less to reboot, and one that was
/// switched off would be waited for in vain.
pub const GROUP_TIMEOUT: Duration = Duration::from_mins(5);

/// The next step of a shutdown.
#[derive(Debug, Default, PartialEq)]
pub struct Progress {
    /// The new value of [`model::NodeStatus::shutdown`].
    pub shutdown: Option<NodeShutdown>,
    /// The names of the services or nodes that the node has to wait for in its phase.
    pub waits_for: Vec<String>,
}

/// Decides the next step for a node that reports this phase.
pub fn advance(view: &View, node: &Node, phase: ShutdownPhase, now: Timestamp) -> Progress {
    if phase == ShutdownPhase::Running {
        return Progress::default();
    }

    let mut shutdown = node.status.shutdown.clone().unwrap_or(NodeShutdown {
        since: now,
        ..NodeShutdown::default()
    });
    shutdown.is_finished = phase == ShutdownPhase::Finished;

    let hold = groups::may_reboot(view, &node.id, now).err();
    let hold = hold.filter(|_| !shutdown.is_finished && now - shutdown.since < GROUP_TIMEOUT);
    shutdown.is_held = hold.is_some();
    if let Some(hold) = hold {
        return Progress {
            shutdown: Some(shutdown),
            waits_for: vec![format!("its group ({hold})")],
        };
    }

    // Two nodes that begin at the same moment have to see each other before a member stops.
    let is_unannounced = node.status.shutdown.is_none()
        && view
            .tasks_on(&node.id)
            .any(|task| task.membership.is_some());
    let remaining = remaining_services(view, node);
    let awaits_successors = now - shutdown.since < MOVE_TIMEOUT
        && view.tasks_on(&node.id).any(|task| is_moving(view, task));
    if !awaits_successors && !is_unannounced {
        for service in next_wave(view, &remaining) {
            if !shutdown.stopped_services.contains(&service.id) {
                shutdown.stopped_services.push(service.id.clone());
            }
        }
    }

    let waits_for = if shutdown.is_finished {
        nodes_that_need(view, node)
    } else {
        remaining.keys().map(|name| (*name).to_owned()).collect()
    };
    Progress {
        shutdown: Some(shutdown),
        waits_for,
    }
}

/// Returns the tasks that would be down while a node reboots, by name, each with the reason why it
/// can't move. Finished jobs and global services are left out.
pub fn immovable_tasks(view: &View, node: &Node) -> BTreeMap<String, String> {
    let locator = Locator::new(view);
    let scheduler = Scheduler::new(view);
    let mut immovable = BTreeMap::new();

    for task in view.tasks_on(&node.id).filter(|task| task.is_wanted()) {
        let service = view.services().get(&task.service_id);
        let revision = view.revision(&task.service_id, task.revision);
        let Some((service, revision)) = service.zip(revision) else {
            continue;
        };
        let has_finished = service.spec.is_job() && task.status.state().is_final();
        if has_finished || service.spec.is_global() {
            continue;
        }

        let location = locator.locate(view, service, &revision.task, task.slot);
        let others = view.nodes().iter().filter(|other| other.id != node.id);
        let mut allowed = others.filter(|other| location.allows(&other.id)).peekable();
        let reason = if !location.is_anywhere() && allowed.peek().is_none() {
            "its data is on this node"
        } else if allowed.any(|other| scheduler.has_room(view, revision, &other.id)) {
            continue;
        } else {
            "no other node can run it"
        };
        immovable.insert(task.name(&service.spec.name), reason.to_owned());
    }
    immovable
}

/// Returns the reason if a task has to stop now, whether or not it has a successor.
pub(crate) fn reason_to_stop(view: &View, task: &Task) -> Option<String> {
    let node = view.nodes().get(&task.node_id)?;
    let shutdown = node.status.shutdown.as_ref()?;
    let is_due = shutdown.stopped_services.contains(&task.service_id) && may_live(view, task);

    is_due.then(|| reason(view, &node.id))
}

/// Returns the reason that is shown for the tasks of a node that shuts down.
pub(crate) fn reason(view: &View, node_id: &str) -> String {
    format!("node {} is shutting down", node_name(view, node_id))
}

/// Whether a task runs on until its successor has started elsewhere.
fn is_moving(view: &View, task: &Task) -> bool {
    let service = view.services().get(&task.service_id);
    let gets_successor =
        service.is_some_and(|service| !service.spec.is_global() && !service.spec.is_one_off());
    if !gets_successor || !task.is_wanted() {
        return false;
    }

    let mut tasks = view.tasks_of(&task.service_id);
    let successor =
        tasks.find(|other| other.slot == task.slot && other.id != task.id && other.is_wanted());
    // Without one, the planner has yet to create it. A pending one has found no node.
    successor.is_none_or(|successor| {
        successor.status.state() != TaskState::Pending && !successor.is_restart
    })
}

/// Returns the services that may still have a process on a node, by name.
fn remaining_services<'a>(view: &'a View, node: &Node) -> BTreeMap<&'a str, &'a Service> {
    view.tasks_on(&node.id)
        .filter(|task| may_live(view, task))
        .filter_map(|task| view.services().get(&task.service_id))
        .map(|service| (service.spec.name.as_str(), &**service))
        .collect()
}

/// Returns those of a node's `remaining` services that nothing uses any more, on any node that is
/// shutting down. Few files declare all dependencies, so a service with data also counts as used by
/// the services of its stack that have none.
fn next_wave<'a>(view: &'a View, remaining: &BTreeMap<&'a str, &'a Service>) -> Vec<&'a Service> {
    let mut stopping = remaining.clone();
    for node in view.nodes().iter().filter(|node| is_stopping(node)) {
        stopping.extend(remaining_services(view, node));
    }

    let used: BTreeSet<&str> = stopping
        .values()
        .flat_map(|service| &service.spec.depends_on)
        .map(|dependency| dependency.service.as_str())
        .collect();
    let is_cycle = stopping.keys().all(|name| used.contains(name));
    stopping.retain(|name, _| is_cycle || !used.contains(name));

    let stacks_with_clients: BTreeSet<&str> = stopping
        .values()
        .filter(|service| !data::has_own_data(view, service))
        .map(|service| service.stack_id.as_str())
        .collect();
    stopping.retain(|name, service| {
        let is_used = data::has_own_data(view, service)
            && stacks_with_clients.contains(service.stack_id.as_str());
        remaining.contains_key(name) && !is_used
    });
    stopping.into_values().collect()
}

/// Returns the names of the other nodes that can't finish their shutdown without this one.
fn nodes_that_need(view: &View, node: &Node) -> Vec<String> {
    let has_replica_for = |other: &Node| {
        let mut volumes = view.volumes().iter();
        volumes.any(|volume| volume.node_id == other.id && volume.on(&node.id).is_some())
    };

    view.nodes()
        .iter()
        .filter(|other| other.id != node.id && is_stopping(other))
        .filter(|other| node.member.is_some() || has_replica_for(other))
        .map(|other| node_name(view, &other.id))
        .collect()
}

/// A node that is held doesn't count: it may be waiting for the return of the one that asks.
fn is_stopping(node: &Node) -> bool {
    let shutdown = node.status.shutdown.as_ref();
    node.status.gets_traffic()
        && shutdown.is_some_and(|shutdown| !shutdown.is_finished && !shutdown.is_held)
}
