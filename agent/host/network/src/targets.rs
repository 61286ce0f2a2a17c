//! Which endpoints a published port leads to. Pure.

use std::collections::BTreeMap;
use std::net::SocketAddrV4;

use crate::model::{Endpoint, PortMapping};

/// An endpoint that a published port leads to.
#[derive(Debug)]
pub(crate) struct Target<'a> {
    pub(crate) endpoint: &'a Endpoint,
    /// Its address and its own port.
    pub(crate) address: SocketAddrV4,
}

/// The targets of all published ports, the newest last. A port has several if they are of one
/// group. `key` identifies a port of the host.
pub(crate) fn targets<K: Ord>(
    endpoints: &[Endpoint],
    key: impl Fn(&PortMapping) -> K,
) -> BTreeMap<K, Vec<Target<'_>>> {
    let mut by_age: Vec<&Endpoint> = endpoints.iter().collect();
    by_age.sort_by_key(|endpoint| endpoint.connected);

    let mut all: BTreeMap<K, Vec<Target<'_>>> = BTreeMap::new();
    for endpoint in by_age {
        let group = &endpoint.port_group;
        for mapping in &endpoint.ports {
            let targets = all.entry(key(mapping)).or_default();
            // An earlier endpoint of another group has ended, but is not released yet.
            targets.retain(|earlier| group.is_some() && earlier.endpoint.port_group == *group);
            let address = SocketAddrV4::new(endpoint.ip, mapping.container_port);
            targets.push(Target { endpoint, address });
        }
    }

    for targets in all.values_mut() {
        if targets.iter().any(|target| !target.endpoint.is_withdrawn) {
            targets.retain(|target| !target.endpoint.is_withdrawn);
        }
    }
    all
}
