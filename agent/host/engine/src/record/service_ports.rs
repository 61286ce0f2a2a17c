//! The ports that a node publishes for the services of its cluster.
//!
//! They belong to a service and change without a new container, so no record has them. They are
//! kept here only to be shown: `docker ps` lists the ports of a container that Compose has made.

use std::collections::BTreeMap;

use network::PortMapping;
use sys::files::{Durable, create_private_directory};

use super::{Container, Record};
use crate::error::{Error, Result};
use crate::state::json;
use crate::state::layout::Layout;
use crate::{COMPOSE_PROJECT_LABEL, SERVICE_ID_LABEL};

impl Container {
    /// Returns the ports of the host that lead to it: its own, and those of its service.
    pub fn published_ports(&self) -> impl Iterator<Item = PortMapping> {
        let own = self.endpoints.iter().flat_map(|endpoint| &endpoint.ports);
        own.chain(&self.service_ports).copied()
    }
}

/// Replaces the ports of all services, which are given by the ID of their service.
pub(crate) fn write(layout: &Layout, ports: &BTreeMap<String, Vec<PortMapping>>) -> Result<()> {
    let directory = layout.service_ports();
    if ports.is_empty() {
        return json::remove_tree(&directory);
    }
    create_private_directory(&directory).map_err(Error::io("create", &directory))?;

    for service_id in json::names(&directory)? {
        if !ports.contains_key(&service_id) {
            json::remove(&directory.join(service_id))?;
        }
    }
    for (service_id, mappings) in ports {
        json::write(&directory.join(service_id), mappings, Durable::No)?;
    }
    Ok(())
}

/// Returns the ports of a task's service. As in Swarm, a task without Compose's labels has none.
pub(super) fn read(layout: &Layout, record: &Record) -> Result<Vec<PortMapping>> {
    let spec = &record.spec;
    let is_shown = spec.of_cluster && spec.shown_labels.contains_key(COMPOSE_PROJECT_LABEL);
    let Some(service_id) = spec
        .container
        .labels
        .get(SERVICE_ID_LABEL)
        .filter(|_| is_shown)
    else {
        return Ok(Vec::new());
    };

    Ok(json::read(&layout.service_ports().join(service_id))?.unwrap_or_default())
}
