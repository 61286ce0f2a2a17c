//! Changes to the endpoints of a running owner: renaming it or its network, and leaving a network.

use std::os::fd::OwnedFd;

use crate::direct;
use crate::error::{Error, Result};
use crate::model::{Driver, Endpoint, Network, PortMapping};
use crate::names;
use crate::netlink::Route;
use crate::networks::Networks;

impl Networks {
    /// Renames an id on its networks. From now on, only the new name resolves.
    pub fn rename(&self, id: &str, hostname: &str) -> Result<()> {
        let _lock = self.state.lock()?;
        for mut endpoint in self.state.endpoints_of(id)? {
            hostname.clone_into(&mut endpoint.hostname);
            self.state.record(&endpoint)?;
        }
        Ok(())
    }

    /// Renames a network that was created on this host. Its ID, its bridge and its endpoints stay.
    /// If this is interrupted, the same call completes it, and so does the opposite one.
    ///
    /// # Errors
    /// [`Error::NameTaken`] if another network has the new name.
    pub fn rename_network(&self, old: &str, new: &str) -> Result<()> {
        names::check_network_name(new)?;
        let _lock = self.state.lock()?;
        let (defined, _) = self.state.defined()?;
        let named = |name: &str| defined.iter().find(|network| network.name == name);
        let Some(network) = named(old) else {
            return Ok(());
        };
        let is_taken = named(new).is_some_and(|other| other.id != network.id);
        if is_taken || self.state.overlay(new)?.is_some() {
            return Err(Error::NameTaken(new.to_owned()));
        }
        self.state.define(&Network {
            name: new.to_owned(),
            ..network.clone()
        })?;
        for endpoint in self.state.endpoints()? {
            if endpoint.network == old {
                self.state.record(&Endpoint {
                    network: new.to_owned(),
                    ..endpoint.clone()
                })?;
                self.state.forget(&endpoint)?;
            }
        }
        self.state.undefine_here(old)
    }

    /// Disconnects a running id from one of its networks. Its published ports and default route
    /// move to another network, if it has one. Also removes the leftovers of an interrupted `leave`
    /// or `connect`. Callers must not change the networks of one id concurrently.
    pub fn leave(&self, id: &str, network: &str, netns: &OwnedFd) -> Result<()> {
        if let Some(rootless) = &self.rootless {
            return rootless.inside(|networks| networks.leave(id, network, netns));
        }
        let mut inside = Route::open_in(netns)?;
        let (left, mut kept): (Vec<Endpoint>, Vec<Endpoint>) = self
            .state
            .endpoints_of(id)?
            .into_iter()
            .partition(|endpoint| endpoint.network == network);
        let mut ports: Vec<PortMapping> = left.iter().flat_map(|left| left.ports.clone()).collect();
        kept.retain(|endpoint| !endpoint.internal);
        kept.sort_by_key(|endpoint| endpoint.connected);
        ports.retain(|port| !kept.iter().any(|kept| kept.ports.contains(port)));
        if let Some(next) = kept.iter_mut().find(|endpoint| endpoint.publishes())
            && !ports.is_empty()
        {
            // Record the ports here before the old endpoint releases them, so that they stay
            // published if a later step fails.
            next.ports.append(&mut ports);
            let _lock = self.state.lock()?;
            self.state.record(next)?;
        }
        for endpoint in &left {
            direct::unplug(&mut inside, endpoint)?;
        }
        self.take_down(&left)?;
        self.delete_stray_links()?;
        self.state.unlease_strays(id)?;
        self.sweep()?;
        self.mend_table()?;
        for endpoint in &kept {
            self.restore_default_route(&mut inside, endpoint)?;
        }
        Ok(())
    }

    /// Adds a default route through an endpoint, unless there is one already.
    fn restore_default_route(&self, inside: &mut Route, endpoint: &Endpoint) -> Result<()> {
        let Some(link) = inside.link(&endpoint.ifname)? else {
            return Ok(());
        };
        let link = match self.get(&endpoint.network_id)?.driver {
            Driver::Bridge | Driver::Macvlan | Driver::Ipvlan => None,
            Driver::Overlay => Some(&link),
        };
        inside.add_default_route(endpoint.gateway, link)?;
        if let Some((gateway, _)) = endpoint.ipv6_route() {
            inside.add_default_route(gateway, link)?;
        }
        Ok(())
    }
}
