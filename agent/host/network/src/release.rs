//! Releases an endpoint: first the quick steps that affect other endpoints, then those that are
//! slow in the kernel.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::conntrack::{self, FlowFilter};
use crate::error::Result;
use crate::model::Endpoint;
use crate::names;
use crate::netlink::Route;
use crate::networks::Networks;
use crate::nft::ruleset::{PortElements, Ruleset};
use crate::owner;
use crate::protocol::Protocol;
use crate::{sysctl, transport};

impl Networks {
    /// Takes every endpoint of this id down, and with the last one of a network its bridge. Does
    /// nothing for an id that is unknown.
    pub fn disconnect(&self, id: &str) -> Result<()> {
        if let Some(rootless) = &self.rootless {
            return rootless.inside(|networks| networks.disconnect(id));
        }
        let endpoints = self.state.endpoints_of(id)?;
        self.take_down(&endpoints)
    }

    /// The quick half of [`disconnect`](Self::disconnect), for an endpoint whose namespace is
    /// going: published ports, names, address and record go; the link dies with its namespace.
    /// Returns whether there was anything. Bridges stay until [`sweep`](Self::sweep). While a
    /// process [keeps the namespace](Self::linger_file), address and link stay too.
    pub fn release(&self, id: &str) -> Result<bool> {
        if let Some(rootless) = &self.rootless {
            return rootless.inside(|networks| networks.release(id));
        }
        let endpoints = self.state.endpoints_of(id)?;
        for endpoint in &endpoints {
            self.release_endpoint(endpoint)?;
        }
        if endpoints.is_empty() {
            // An earlier connect or release may have been killed half-way.
            self.state.unlease_strays(id)?;
        }
        self.state.forget_drafts(id)?;
        Ok(!endpoints.is_empty())
    }

    pub(crate) fn take_down(&self, endpoints: &[Endpoint]) -> Result<()> {
        if endpoints.is_empty() {
            return Ok(());
        }
        let mut route = Route::open()?;
        for endpoint in endpoints {
            self.release_endpoint(endpoint)?;
            route.delete_link(&endpoint.host_ifname)?;
        }
        self.sweep()
    }

    /// Removes the ports, then the record, then the lease. If the caller is killed, the remaining
    /// files show what is left to remove.
    pub(crate) fn release_endpoint(&self, endpoint: &Endpoint) -> Result<()> {
        {
            // Under the lock, else a rewrite of the table could bring back what is deleted here.
            let _lock = self.state.lock()?;
            if !self.state.endpoints_of(&endpoint.id)?.contains(endpoint) {
                // Another process has released it already; a record with that name belongs to a new
                // endpoint.
                return Ok(());
            }
            let ports = Ruleset::ports_of(endpoint);
            let lingers = self.lingers(endpoint)?;
            let has_ipv6_ports = endpoint.ipv6.is_some() && !endpoint.ports.is_empty();
            if has_ipv6_ports || endpoint.cloud_metadata || self.others_claim(endpoint, &ports)? {
                // It is in more than the IPv4 maps. Or another endpoint shares a port, or has taken
                // it over already: its element must stay, or come.
                self.state.forget(endpoint)?;
                self.rewrite()?;
            } else {
                if !endpoint.ports.is_empty() {
                    self.nft(|nft| nft.delete(&ports.by_map()))?;
                }
                self.state.forget(endpoint)?;
            }
            if !lingers {
                self.state.note_release(endpoint)?;
                self.state
                    .unlease(&endpoint.network_id, endpoint.ip, &endpoint.id)?;
            }
        }
        if endpoint
            .ports
            .iter()
            .any(|port| port.protocol == Protocol::Udp)
        {
            conntrack::forget(FlowFilter::Udp, |flow| {
                endpoint.addresses().any(|own| own == flow.answered_by.0)
            })?;
        }
        Ok(())
    }

    fn others_claim(&self, endpoint: &Endpoint, ports: &PortElements) -> Result<bool> {
        if endpoint.ports.is_empty() {
            return Ok(false);
        }
        let keys: BTreeSet<_> = ports.keys().collect();
        let mut others = self.state.endpoints()?;
        others.retain(|other| (&other.id, &other.network) != (&endpoint.id, &endpoint.network));
        Ok(others
            .iter()
            .map(Ruleset::ports_of)
            .any(|other| other.keys().any(|key| keys.contains(key))))
    }

    /// The rest of [`disconnect`](Self::disconnect): bridges that no endpoint needs,
    /// and with the last one the table and the changed sysctls.
    pub fn sweep(&self) -> Result<()> {
        if let Some(rootless) = &self.rootless {
            return rootless.inside(Networks::sweep);
        }
        let mut route = Route::open()?;
        self.forget_neighbours(&mut route)?;
        // Check without the lock first: usually there is nothing to do.
        if !self.idle_bridges(&mut route)?.is_empty() || self.occupied()?.1.is_empty() {
            self.sweep_locked(&mut route)?;
            self.pass_firewalls()?;
        }
        Ok(())
    }

    /// Deletes the neighbour entries of removed endpoints. Otherwise the host would keep sending to
    /// them, and clients would wait for a minute and a half instead of getting "no route to host"
    /// after three seconds.
    fn forget_neighbours(&self, route: &mut Route) -> Result<()> {
        let found = route.found_neighbours()?;
        if found.is_empty() {
            return Ok(());
        }
        let mut bridges = route.links()?;
        bridges.retain(names::is_our_bridge);
        let (_, endpoints) = self.occupied()?;
        let is_gone = |(link, address): &(u32, IpAddr)| {
            let has_it = |e: &Endpoint| {
                IpAddr::V4(e.ip) == *address || e.ipv6.map(IpAddr::V6) == Some(*address)
            };
            bridges.iter().any(|bridge| bridge.index == *link) && !endpoints.iter().any(has_it)
        };
        let gone: Vec<(u32, IpAddr)> = found.into_iter().filter(is_gone).collect();
        if gone.is_empty() {
            return Ok(());
        }
        // The kernel destroys namespaces with a delay: until the link is gone, the endpoint would
        // be resolved again.
        self.delete_stray_links()?;
        route.forget_neighbours(&gone)
    }

    fn sweep_locked(&self, route: &mut Route) -> Result<()> {
        let _lock = self.state.lock()?;
        if owner::check(&route.links()?, &self.state).is_err() {
            return Ok(());
        }
        let idle = self.idle_bridges(route)?;
        for bridge in &idle {
            route.delete_link(bridge)?;
        }
        if self.occupied()?.1.is_empty() {
            self.mend_ipv6_table()?;
            self.nft(|nft| if nft.exists()? { nft.remove() } else { Ok(()) })?;
            // Packets of the cluster's networks are forwarded without endpoints, too.
            if transport::is_up(route)? {
                Ok(())
            } else {
                sysctl::restore(&self.state.marks_dir())
            }
        } else if idle.is_empty() {
            Ok(())
        } else {
            self.rewrite()
        }
    }

    /// Our bridges that no endpoint needs.
    pub(crate) fn idle_bridges(&self, route: &mut Route) -> Result<Vec<String>> {
        let links = route.links()?;
        let (used, _) = self.occupied()?;
        let idle = links
            .into_iter()
            .filter(names::is_our_bridge)
            .map(|link| link.name);
        Ok(idle
            .filter(|name| !used.iter().any(|network| network.bridge == *name))
            .collect())
    }

    /// Deletes our links that have no record: it was lost, or a process keeps the namespace open.
    /// (A record is written before its link is created.)
    pub(crate) fn delete_stray_links(&self) -> Result<()> {
        let mut route = Route::open()?;
        let links = route.links()?;
        if owner::check(&links, &self.state).is_err() {
            return Ok(());
        }
        let (_, endpoints) = self.occupied()?;
        for link in links.iter().filter(|link| names::is_our_veth(link)) {
            if !endpoints.iter().any(|e| e.host_ifname == link.name) {
                route.delete_link(&link.name)?;
            }
        }
        Ok(())
    }
}
