//! Allocates ranges to networks, slices of them to nodes, and addresses and ports to services. The
//! result depends only on the store, so a new leader continues where the old one stopped. Objects
//! keep what they have. What is free goes to the oldest object first, lowest number first. Ranges
//! that hosts use are skipped.
//!
//! In the range of a network, services get single addresses from the beginning, and nodes get
//! slices from the end, from which they give addresses to their tasks. The members of a group have
//! addresses of their services instead. If something can't be allocated, the object's `error` says
//! why, and it is allocated as soon as something is free.

mod error;
mod hosts;
mod ingress;
mod networks;
mod numbers;
mod ports;
mod services;
mod slices;
#[cfg(test)]
mod tests;

use model::{Service, Task, TaskState};
use spec::Timestamp;
use store::View;

use crate::Plan;
use hosts::HostRanges;

pub(crate) use error::AllocationError;
pub(crate) use hosts::{host_ranges, overlaps};
pub use ingress::{
    INGRESS, attach_ingress, attach_ingress_with, attached_networks, find_network, ingress_network,
    is_published, publishes,
};
pub use networks::{RangeError, check_pools, new_ingress_network};
pub(crate) use ports::{is_shareable, kept_ports, port_taken_error};

/// Allocates what networks, nodes and services lack, and frees what they no longer need. Call it
/// again when a network, a node or a service that is not [allocated](is_allocated) was added or
/// removed, and when a task with a network was assigned to a node or has ended.
pub fn allocate(view: &View, now: Timestamp) -> Plan {
    let mut plan = Plan::default();
    let hosts = HostRanges::of(view);
    let mut networks = networks::allocate(view, &hosts);
    let mut shortages = slices::AddressShortages::new();
    if !networks.is_empty() {
        numbers::allocate(view, &mut plan);
        shortages = slices::allocate(view, &mut networks, now, &mut plan);
    }
    networks::report_overlaps(&mut networks, &hosts);
    networks::write_changes(view, &networks, &mut plan);
    services::allocate(view, &networks, &shortages, &mut plan);
    plan
}

/// Whether a node can be on an encrypted network.
pub fn can_encrypt(node: &model::Node) -> bool {
    !node.description.tunnel_key.is_empty()
}

/// Whether a service has all its addresses and ports, so that its tasks may be placed.
pub fn is_allocated(view: &View, service: &Service) -> bool {
    services::is_allocated(view, service)
}

/// Whether a change of a task may change which nodes need slices: it was assigned to a node, has
/// ended, or was removed.
pub fn may_need_addresses(view: &View, task: &Task, removed: bool) -> bool {
    let state = task.status.state();
    let changes = removed || state == TaskState::Assigned || state.is_final();
    changes
        && !task.node_id.is_empty()
        && view
            .revision(&task.service_id, task.revision)
            .is_some_and(|revision| attached_networks(&revision.task).next().is_some())
}
