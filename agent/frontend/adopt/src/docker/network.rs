//! Describes networks, and the endpoints that containers have in them.

use std::collections::{BTreeMap, HashMap};

use bollard_stubs::models::{self, EndpointSettings};
use serde::Deserialize;
use serde_json::{Value, json};

/// Holds the answer to `GET /networks/ID`, or an item of the list of networks.
#[derive(Clone, Default, Deserialize)]
#[serde(transparent)]
pub(crate) struct Network {
    fields: models::Network,
}

impl Network {
    pub(crate) fn name(&self) -> &str {
        self.fields.name.as_deref().unwrap_or_default()
    }

    pub(crate) fn driver(&self) -> &str {
        self.fields.driver.as_deref().unwrap_or_default()
    }

    /// Returns whether this is one of the networks that each dockerd has.
    pub(crate) fn is_predefined(&self) -> bool {
        ["bridge", "host", "none"].contains(&self.name())
    }

    pub(crate) fn is_internal(&self) -> bool {
        self.fields.internal == Some(true)
    }

    pub(crate) fn is_attachable(&self) -> bool {
        self.fields.attachable == Some(true)
    }

    pub(crate) fn has_ipv6(&self) -> bool {
        self.fields.enable_ipv6 == Some(true)
    }

    pub(crate) fn labels(&self) -> BTreeMap<String, String> {
        sorted(self.fields.labels.as_ref())
    }

    /// Returns the options of the network's driver.
    pub(crate) fn options(&self) -> BTreeMap<String, String> {
        sorted(self.fields.options.as_ref())
    }

    pub(crate) fn subnets(&self) -> impl Iterator<Item = &str> {
        let ipam = self.fields.ipam.iter();
        ipam.flat_map(|ipam| ipam.config.iter().flatten())
            .map(|pool| pool.subnet.as_deref().unwrap_or_default())
    }
}

/// Describes how a container is connected to one network.
#[derive(Clone, Deserialize)]
#[serde(transparent)]
pub(crate) struct Endpoint {
    fields: EndpointSettings,
}

impl Endpoint {
    /// Returns the ID of the network. It may be unknown until the container first starts.
    pub(crate) fn network_id(&self) -> Option<&str> {
        let id = self.fields.network_id.as_deref();
        id.filter(|id| !id.is_empty())
    }

    /// Returns the addresses that were asked for, as with `--ip`.
    pub(crate) fn fixed_addresses(&self) -> impl Iterator<Item = &String> {
        let addresses = self.fields.ipam_config.iter().flat_map(|fixed| {
            let link_local = fixed.link_local_ips.iter().flatten();
            link_local
                .chain(&fixed.ipv4_address)
                .chain(&fixed.ipv6_address)
        });
        addresses.filter(|address| !address.is_empty())
    }

    /// Returns the settings that connect a new container in the same way, but with any address.
    pub(crate) fn settings_without_addresses(&self) -> Value {
        json!({
            "Aliases": self.fields.aliases,
            "Links": self.fields.links,
            "DriverOpts": self.fields.driver_opts,
            "GwPriority": self.fields.gw_priority,
        })
    }
}

/// Copies a map of `bollard-stubs` to one that has a fixed order.
pub(super) fn sorted(map: Option<&HashMap<String, String>>) -> BTreeMap<String, String> {
    map.cloned().into_iter().flatten().collect()
}
