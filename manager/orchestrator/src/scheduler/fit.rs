//! Checks one node for one revision, without the state of a scheduler.

use std::sync::Arc;

use model::{Node, Resources, Revision};
use store::View;

use super::filter::{CAPACITY_FILTERS, STATIC_FILTERS, refusal};
use super::group::Group;
use super::node_set::{NodeInfo, NodeSet};
use crate::data;

/// Whether a global service may have a task on this node: the node is available, matches the
/// constraints, can run the image, and has enough resources left by other services. The error says
/// why not.
pub(crate) fn fits(view: &View, revision: &Revision, node: &Node) -> Result<(), String> {
    if !data::global_job_fits(view, revision, node) {
        return Err("its data is on another node".to_owned());
    }
    let service = view.services().get(&revision.service_id);
    if let Some(why) = service.and_then(|service| data::global_restore_wait(view, service)) {
        return Err(why);
    }
    let group = Group::known(view, revision);
    let mut reserved = Resources::default();
    if group.needs != Resources::default() {
        for task in view.tasks_on(&node.id) {
            if task.service_id == revision.service_id || task.status.state().is_final() {
                continue;
            }
            if let Some(other) = view.revision(&task.service_id, task.revision) {
                reserved = reserved.plus(other.task.resources.reservations);
            }
        }
    }
    let info = NodeInfo::with_reserved(Arc::new(node.clone()), reserved);
    // Only other services' resources are known here.
    match refusal(STATIC_FILTERS, &group, &info)
        .or_else(|| refusal(CAPACITY_FILTERS, &group, &info))
    {
        None => Ok(()),
        Some((_, why)) => Err(why),
    }
}

/// Whether the other tasks on a node leave room for a slot that is to move there: resources, host
/// ports, and the limit of replicas. The error says why not.
pub(crate) fn has_room_for(
    view: &View,
    revision: &Revision,
    slot: u64,
    node: &Node,
) -> Result<(), String> {
    let mut nodes = NodeSet::default();
    nodes.set_node(&node.id, Some(Arc::new(node.clone())));
    for task in view.tasks_on(&node.id) {
        let is_own = task.service_id == revision.service_id && task.slot == slot;
        if let Some(other) = view
            .revision(&task.service_id, task.revision)
            .filter(|_| !is_own)
        {
            nodes.put(task, Arc::new(Group::known(view, other)));
        }
    }

    let group = Group::known(view, revision);
    let refused = nodes
        .nodes()
        .find_map(|(_, _, info)| refusal(CAPACITY_FILTERS, &group, info));
    refused.map_or(Ok(()), |(_, why)| Err(why))
}
