//! A party that builds on a host on which it has no rights: the authors of a followed stack.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// Such a party, and what it was allowed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tenant {
    /// The name of its stack.
    pub name: String,
    /// The [registries on the node](registry_on_node) from which it may pull, as `HOST:PORT`.
    pub local_registries: Vec<String>,
}

impl Tenant {
    /// Returns the name of the network of its build steps. On the default bridge, they would reach
    /// the containers of the host.
    pub fn build_network(&self) -> String {
        format!("mini-build.{}", self.name)
    }

    /// Returns the registry of an image, if that is on the node and the tenant may not use it.
    pub fn forbidden_registry<'a>(&self, image: &'a str) -> Option<&'a str> {
        registry_on_node(image).filter(|registry| {
            self.local_registries
                .iter()
                .all(|allowed| allowed != registry)
        })
    }
}

/// Returns the registry of an image if that is an address of the node itself or of its link. Nodes
/// speak plain HTTP to those, so the name of an image would be a request to any of their services.
pub fn registry_on_node(image: &str) -> Option<&str> {
    let (registry, _) = image.split_once('/')?;
    let host = match registry.strip_prefix('[') {
        Some(rest) => rest.split(']').next()?,
        None => registry.split(':').next()?.trim_end_matches('.'),
    };

    let is_local = match host.parse().map(|address: IpAddr| address.to_canonical()) {
        Ok(IpAddr::V4(address)) => address.is_loopback() || address.is_link_local(),
        Ok(IpAddr::V6(address)) => address.is_loopback() || address.is_unicast_link_local(),
        // URLs have more ways to write an address, and all of these end in a number.
        Err(_) => {
            let last = host.rsplit('.').next()?;
            let is_host = registry.contains(['.', ':']);
            last == "localhost"
                || (is_host && last.starts_with(|first: char| first.is_ascii_digit()))
        }
    };
    is_local.then_some(registry)
}
