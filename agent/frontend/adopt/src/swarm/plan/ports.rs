//! Decides whether a group moves without a pause, and when its tasks are ready. It has no side
//! effects.

use std::collections::BTreeSet;

use super::group::Group;
use super::survey::Running;
use crate::docker::{Port, ServiceSpec};
use crate::ports::EPHEMERAL_PORTS;
use crate::swarm::mesh;

/// Returns the ports that a group serves if all its tasks can run twice, and none otherwise.
pub(super) fn handed_over(group: &Group, tasks: &[Running<'_>]) -> mesh::Ports {
    let mut ports = group
        .services
        .iter()
        .flat_map(|service| service.spec.ports());
    let is_exclusive = |task: &Running<'_>| {
        task.container.has_writable_mounts() || task.container.network_namespace().is_of_host()
    };
    if tasks.is_empty() || tasks.iter().any(is_exclusive) || ports.any(Port::is_in_host_mode) {
        return mesh::Ports::new();
    }
    let serving = group
        .services
        .iter()
        .filter(|service| !service.tasks.is_empty());
    serving
        .flat_map(|service| service.spec.ports())
        .map(|port| Some((port.protocol.parse().ok()?, port.published()?)))
        .collect::<Option<_>>()
        // The group pauses if one port can't be handed over, as with SCTP.
        .unwrap_or_default()
}

/// Returns the TCP ports on which all tasks of a service listen, without those that the kernel has
/// chosen.
pub(super) fn listening(spec: &ServiceSpec, tasks: &[Running<'_>]) -> BTreeSet<u16> {
    let of_each = tasks
        .iter()
        .filter_map(|task| task.node.inventory.listens.get(task.container.id()));
    let mut numbers = of_each
        .cloned()
        .reduce(|one, other| &one & &other)
        .unwrap_or_default();
    numbers.retain(|&number| {
        number < EPHEMERAL_PORTS
            || spec
                .ports()
                .iter()
                .any(|port| port.target() == Some(number))
    });
    numbers
}
