//! Leases, which make sure that a task on a lost node has ended before its successor starts.
//!
//! A lease counts from before its node has asked for it, and is only granted on a current view in
//! which that node is not down. So all leases of a node have expired once a leader has seen it down
//! for longer than one lasts. Both sides measure durations, so their clocks need not agree.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::volume::LEASE;
use model::{Node, NodeState, OperationKind, Service, Task, TaskState, VolumePolicy};
use store::{Change, View};

use super::group::{is_up, relocation_of};
use crate::data;
use crate::service::slots::{has_lease, may_live};

/// Covers the time that it takes to kill a container, and clocks that run at different speeds.
const MARGIN: Duration = Duration::from_secs(3);

/// Whether a task gets a lease. One that was told to stop keeps it, so that it can end in order.
pub fn may_lease(view: &View, node_id: &str, task_id: &str, is_starting: bool) -> bool {
    let task = view
        .tasks()
        .get(task_id)
        .filter(|task| task.node_id == node_id && is_up(view, node_id));
    task.is_some_and(|task| {
        !task.status.state().is_final()
            && (!is_starting || task.desired_state() == TaskState::Running)
    })
}

/// Whether the containers of a node that are not tasks may write to a volume that fails over.
pub fn may_lease_volume(view: &View, node_id: &str, volume_id: &str) -> bool {
    view.volumes().get(volume_id).is_some_and(|volume| {
        let relocation = relocation_of(view, volume);
        let is_taken_over = relocation.is_some_and(|operation| {
            operation.kind() == OperationKind::Failover && operation.to != node_id
        });
        volume.node_id == node_id && is_up(view, node_id) && !is_taken_over
    })
}

/// Whether a task writes to a volume that fails over, or to another volume of the same service. The
/// lease belongs to the volume, so it doesn't matter whose task it is.
pub(crate) fn needs_lease(view: &View, task: &Task) -> bool {
    let fails_over =
        |service: &&Arc<Service>| service.spec.volumes.iter().any(VolumePolicy::fails_over);
    let mut protectors = view.services().iter().filter(fails_over);
    !task.writes.is_empty()
        && protectors.any(|service| {
            let sources = data::sources(service);
            task.writes
                .iter()
                .any(|write| sources.contains(&write.volume))
        })
}

/// Whether a node may be running a task under a lease.
pub fn holds_leases(view: &View, node_id: &str) -> bool {
    view.tasks_on(node_id)
        .any(|task| has_lease(view, task) && may_live(view, task))
}

/// Whether a node is down, but not yet for longer than a lease lasts.
pub(super) fn is_awaited(node: &Node) -> bool {
    node.status.state() == NodeState::Down && !node.status.fenced
}

/// Since when one leader has seen nodes with leases or volumes as down.
#[derive(Debug, Default)]
pub struct Fences {
    /// The time since which each node is down, by the ID and the version of the node, so that it
    /// can't have been up in between.
    down_since: BTreeMap<(String, u64), Duration>,
}

impl Fences {
    /// Marks the nodes whose leases have expired. `clock` is a monotonic clock, which must be
    /// read after the view was taken.
    pub fn check(&mut self, view: &View, clock: Duration) -> Vec<Change> {
        let before = std::mem::take(&mut self.down_since);
        let down = view.nodes().iter().filter(|node| is_awaited(node));
        let matters = |node: &&Arc<Node>| {
            holds_leases(view, &node.id)
                || view
                    .volumes()
                    .iter()
                    .any(|volume| volume.node_id == node.id)
        };
        let mut changes = Vec::new();
        for known in down.filter(matters) {
            let key = (known.id.clone(), known.meta.version);
            let since = before.get(&key).copied().unwrap_or(clock);
            self.down_since.insert(key, since);
            if clock.saturating_sub(since) >= LEASE + MARGIN {
                let mut node = Node::clone(known);
                node.status.fenced = true;
                changes.push(Change::update(node));
            }
        }
        changes
    }
}
