//! Endpoints that change while their owner runs: another name, one network less.

use std::os::fd::OwnedFd;

use crate::error::Result;
use crate::model::{Driver, Endpoint, PortMapping, embed_ipv4};
use crate::netlink::Route;
use crate::networks::Networks;

impl Networks {
    /// Gives an id another name on its networks. Whoever asks from now on finds it by that one alone.
    pub fn rename(&self, id: &str, hostname: &str) -> Result<()> {
        let _lock = self.state.lock()?;
        for mut endpoint in self.state.endpoints_of(id)? {
            hostname.clone_into(&mut endpoint.hostname);
            self.state.record(&endpoint)?;
        }
        Ok(())
    }

    /// Takes a running id off one of its networks. What it published there, and its way out, go by another one if there is any.
    /// Whoever was killed while they did this, or while they connected the id, has left only what is taken away here. No two may
    /// change the networks of an id at the same time.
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
        if let Some(next) = kept.first_mut()
            && !ports.is_empty()
        {
            // Before the other one lets go of them, which leaves them to who has them on record: they are published whatever fails later.
            next.ports.append(&mut ports);
            let _lock = self.state.lock()?;
            self.state.record(next)?;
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

    /// Leads out by an endpoint, unless another one does already.
    fn restore_default_route(&self, inside: &mut Route, endpoint: &Endpoint) -> Result<()> {
        let Some(link) = inside.link(&endpoint.ifname)? else {
            return Ok(());
        };
        let link = match self.get(&endpoint.network_id)?.driver {
            Driver::Bridge => None,
            Driver::Overlay => Some(&link),
        };
        inside.add_default_route(endpoint.gateway, link)?;
        if let Some(own) = endpoint.ipv6 {
            inside.add_default_route(embed_ipv4(own, endpoint.gateway), link)?;
        }
        Ok(())
    }
}
