//! Which endpoint a published port leads to. Pure.

use std::collections::BTreeMap;
use std::net::SocketAddrV4;

use crate::model::{Endpoint, PortMapping};

/// The endpoint that a published port leads to.
#[derive(Debug)]
pub(crate) struct Target<'a> {
    pub(crate) endpoint: &'a Endpoint,
    /// Its address and its own port.
    pub(crate) address: SocketAddrV4,
}

/// Returns the target of each published port. `key` identifies a port of the host.
pub(crate) fn targets<K: Ord>(
    endpoints: &[Endpoint],
    key: impl Fn(&PortMapping) -> K,
) -> BTreeMap<K, Target<'_>> {
    // An earlier endpoint with the same port has ended, but is not released yet.
    let mut by_age: Vec<&Endpoint> = endpoints.iter().collect();
    by_age.sort_by_key(|endpoint| endpoint.connected);

    let mut all = BTreeMap::new();
    for endpoint in by_age {
        for mapping in &endpoint.ports {
            let address = SocketAddrV4::new(endpoint.ip, mapping.container_port);
            all.insert(key(mapping), Target { endpoint, address });
        }
    }
    all
}
