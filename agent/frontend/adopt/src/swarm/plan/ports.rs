//! Decides whether a group moves without a pause, and when its tasks are ready. Pure.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{Group, Task};
use crate::docker::Json;
use crate::plan::has_writable_mounts;
use crate::ports::EPHEMERAL_PORTS;
use crate::swarm::mesh;

/// The ports that a group serves if all its tasks can run twice, and none otherwise.
pub(super) fn handed_over(group: &Group, tasks: &[Task<'_>]) -> mesh::Ports {
    let mut ports = group
        .services
        .iter()
        .flat_map(|service| published(&service.spec));
    let is_exclusive = |(_, inspect, _): &Task<'_>| {
        has_writable_mounts(inspect) || inspect["HostConfig"]["NetworkMode"] == "host"
    };
    if tasks.is_empty()
        || tasks.iter().any(is_exclusive)
        || ports.any(|port| port["PublishMode"] == "host")
    {
        return mesh::Ports::new();
    }
    let number = |port: &Value| u16::try_from(port["PublishedPort"].as_u64()?).ok();
    let serving = group
        .services
        .iter()
        .filter(|service| !service.tasks.is_empty());
    serving
        .flat_map(|service| published(&service.spec))
        .map(|port| Some((port["Protocol"].text().parse().ok()?, number(port)?)))
        .collect::<Option<_>>()
        // The group pauses if one port can't be handed over, as with SCTP.
        .unwrap_or_default()
}

/// The TCP ports on which all tasks of a service listen, without those that the kernel has chosen.
pub(super) fn listening(spec: &Value, tasks: &[Task<'_>]) -> BTreeSet<u16> {
    let of_each = tasks
        .iter()
        .filter_map(|(node, inspect, _)| node.inventory.listens.get(inspect["Id"].text()));
    let mut ports = of_each
        .cloned()
        .reduce(|one, other| &one & &other)
        .unwrap_or_default();
    ports.retain(|port| {
        *port < EPHEMERAL_PORTS
            || published(spec).any(|published_port| published_port["TargetPort"] == *port)
    });
    ports
}

fn published(spec: &Value) -> impl Iterator<Item = &Value> {
    spec["EndpointSpec"]["Ports"].items()
}
