//! Networks as a person handles them, and the helper processes that serve them.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use network::{Network, NetworkSpec, OverlaySpec, PortMapping};
use runtime::sandbox::{Role, Sandbox};

use crate::conflicts;
use crate::error::{Error, Result};
use crate::events;
use crate::events::Event;
use crate::networking::Networks;
use crate::record::service_ports;

/// How long the managers and the daemon may take to bring a new network to this node, and how often
/// that is checked.
const OVERLAY_TIMEOUT: Duration = Duration::from_secs(10);
const OVERLAY_INTERVAL: Duration = Duration::from_millis(10);

/// The bytes that the resolver's child may map. Most are the stacks of its TCP connections.
const RESOLVER_MEMORY: u64 = 1 << 30;

/// Answers DNS queries without rights, as the child of [`Networks::serve_names`].
pub fn answer_names(run_root: &Path) -> Result<()> {
    let sandbox = Sandbox {
        role: Role::Proxy {
            id: network::resolver::USER,
        },
        memory: RESOLVER_MEMORY,
        file_size: Some(0),
    };
    let confine = || sandbox.enter().map_err(std::io::Error::other);
    Ok(network::resolver::serve_confined(run_root, confine)?)
}

impl<'a> Networks<'a> {
    /// Removes the rest of the network of an exited container. The monitor runs it when the last
    /// connection has closed. Idempotent.
    pub fn tidy(&self) -> Result<()> {
        let tidied = self.base.networks.tidy_after_unlock();
        // This process was a fork of the monitor, and is in the cgroup of the monitors.
        runtime::detach::end(&self.base.config.cgroup_parent);
        Ok(tidied?)
    }

    /// Lists all networks with a readable definition, the default network first.
    pub fn list(&self) -> Result<Vec<Network>> {
        Ok(self.base.networks.list()?)
    }

    /// Returns one error for each damaged network definition.
    pub fn damaged(&self) -> Result<Vec<Error>> {
        Ok(self
            .base
            .networks
            .damaged()?
            .into_iter()
            .map(Error::from)
            .collect())
    }

    /// The network with this ID, this name, or this beginning of an ID, in that order.
    ///
    /// # Errors
    /// [`NotFound`](crate::ErrorKind::NotFound) if there is none.
    pub fn get(&self, name: &str) -> Result<Network> {
        Ok(self.base.networks.get(name)?)
    }

    /// Waits until this node has its part of a new attachable network of the cluster, so that the
    /// next request can connect a container to it. Returns a warning if that takes too long.
    pub fn wait_for_overlay(&self, id: &str) -> Result<Option<String>> {
        let deadline = Instant::now() + OVERLAY_TIMEOUT;
        while Instant::now() < deadline {
            if self.list()?.iter().any(|network| network.id == id) {
                return Ok(None);
            }
            std::thread::sleep(OVERLAY_INTERVAL);
        }
        Ok(Some(format!(
            "network {id} was created, but this node has no part of it yet, so its containers can't join it"
        )))
    }

    /// Makes a network.
    pub fn create(&self, spec: &NetworkSpec) -> Result<Network> {
        let network = self.base.networks.create(spec)?;
        events::record(self.base, Event::network("create", &network));
        Ok(network)
    }

    /// Creates or updates a network of the cluster on this host.
    pub fn put_overlay(&self, spec: &OverlaySpec) -> Result<Network> {
        self.base
            .networks
            .put_overlay(spec)
            .map_err(|error| conflicts::of_network(self.base, error))
    }

    /// Removes a network that no container uses.
    pub fn remove(&self, name: &str) -> Result<()> {
        // A network whose definition is damaged can be removed, but has no event.
        let found = self.base.networks.get(name);
        self.base
            .networks
            .remove(name)
            .map_err(|error| conflicts::of_network(self.base, error))?;
        if let Ok(network) = found {
            events::record(self.base, Event::network("destroy", &network));
        }
        Ok(())
    }

    /// The networks, for the code that connects this host to other nodes.
    pub fn of_node(&self) -> &'a network::Networks {
        &self.base.networks
    }

    /// Runs the resolver for user-defined networks until the last endpoint is removed.
    pub fn serve_names(&self) -> Result<()> {
        let base = self.base;
        let mut child = Command::new(&base.config.minictl);
        child
            .args(["internal", "answer-names"])
            .arg(&base.config.run_root);
        let is_rootless = crate::rootless::is_rootless();
        let served = network::resolver::serve(&base.config.run_root, is_rootless, child);
        // This process is in the control group of the monitors.
        runtime::detach::end(&self.base.config.cgroup_parent);
        Ok(served?)
    }

    /// Connects the networks of an ordinary user to the host until the last endpoint is removed.
    pub fn serve_uplink(&self) -> Result<()> {
        let served = self.base.networks.serve_uplink();
        runtime::detach::end(&self.base.config.cgroup_parent);
        Ok(served?)
    }

    /// Restores the packet filter rules that containers need after another program changed them,
    /// and starts the resolver if it was killed. Monitors run this when the rules change or the
    /// resolver ends.
    pub fn mend(&self) -> Result<()> {
        self.base.networks.mend()?;
        Ok(())
    }

    /// Problems of this host's networks, such as firewalls that drop their packets: one sentence
    /// each, with what to do.
    pub fn problems(&self) -> Vec<String> {
        let found = self.base.networks.problems();
        found.unwrap_or_else(|error| vec![format!("network: {}", sys::error::chain(&error))])
    }

    /// The chains of other firewalls that drop forwarded packets, such as
    /// `chain FORWARD of nftables table filter`. One that can't be read is left out.
    pub fn dropping_firewalls(&self) -> Vec<String> {
        self.base.networks.dropping_chains().unwrap_or_default()
    }

    /// Replaces the ports that are shown for the tasks of each service, by the service's ID.
    ///
    /// # Errors
    /// If a file can't be written or removed.
    pub fn show_service_ports(&self, ports: &BTreeMap<String, Vec<PortMapping>>) -> Result<()> {
        service_ports::write(&self.base.layout, ports)
    }
}
