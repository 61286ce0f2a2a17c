//! Repairs what network managers and `sysctl --system` do to the networks of this host.

use std::collections::BTreeMap;
use std::os::fd::AsFd;
use std::time::Duration;

use netlink_packet_route::link::InfoBridgePort;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, poll};

use crate::error::{Error, Result};
use crate::model::{Driver, Endpoint, Network};
use crate::netlink::{Link, Monitor, Route};
use crate::networks::Networks;
use crate::{isolation, sysctl, transport};

/// The pause between a change and the repair, in which its author can finish.
const DELAY: Duration = Duration::from_millis(300);
/// The longest time between two checks. Some changes cause no notification.
const INTERVAL_MS: u16 = 30_000;

impl Networks {
    /// Repairs links, addresses, routes, forwarding and rules whenever the kernel reports a change.
    /// It returns only if the kernel can't be watched.
    pub fn keep_repaired(&self) -> Result<()> {
        let monitors = [Monitor::tables()?, Monitor::routing()?];
        let mut last_error = None;
        loop {
            // A container that ends meanwhile can make one attempt fail.
            let error = self.repair().or_else(|_| self.repair()).err();
            let error = error.map(|error| error.in_full());
            if error.is_some() && error != last_error {
                tracing::warn!(error, "can't repair the networks of this host");
            }
            last_error = error;

            let mut descriptors = monitors
                .each_ref()
                .map(|monitor| PollFd::new(monitor.as_fd(), PollFlags::POLLIN));
            match poll(&mut descriptors, INTERVAL_MS) {
                Ok(_) | Err(Errno::EINTR) => std::thread::sleep(DELAY),
                Err(error) => return Err(Error::system("watch", "changes of the network")(error)),
            }
            for monitor in &monitors {
                monitor.drain();
            }
        }
    }

    fn repair(&self) -> Result<()> {
        if !self.state.has_endpoints()? && !self.state.is_node()? {
            return Ok(());
        }
        if !sysctl::forwards() {
            // A node forwards for the routing mesh even without endpoints.
            let _lock = self.state.lock()?;
            if transport::is_up(&mut Route::open()?)? {
                self.enable_forwarding(false)?;
            }
        }
        let linked = self.mend_links();
        self.pass_firewalls()?;

        // The table also differs for a moment while an endpoint is being connected.
        let (table, endpoints) = self.table()?;
        if !endpoints.is_empty() && !self.nft(|nft| nft.holds(&table))? {
            std::thread::sleep(DELAY);
            if self.table()?.0 == table {
                self.mend_table()?;
            }
        }
        linked
    }

    /// Returns whether forwarding or a gateway of these endpoints is missing. Unlike a look at all
    /// links, this is quick enough for every command.
    pub(crate) fn seems_cut_off(endpoints: &[Endpoint]) -> Result<bool> {
        let mut routed = endpoints
            .iter()
            .filter(|endpoint| !endpoint.is_direct())
            .peekable();
        if routed.peek().is_none() {
            return Ok(false);
        }
        let addresses = Route::open()?.addresses()?;
        let lacks_gateway = |endpoint: &Endpoint| {
            !addresses
                .iter()
                .any(|(_, address, _)| *address == endpoint.gateway)
        };
        Ok(!sysctl::forwards() || routed.any(lacks_gateway))
    }

    /// Restores the bridges and the forwarding that endpoints need. The lock must not be held.
    pub(crate) fn mend_links(&self) -> Result<()> {
        if !self.state.has_endpoints()? {
            return Ok(());
        }
        let _lock = self.state.lock()?;
        let (networks, endpoints) = self.occupied()?;
        let mut route = Route::open()?;
        let links = route.links()?;
        let links: BTreeMap<&String, &Link> = links.iter().map(|link| (&link.name, link)).collect();

        let mut ports = BTreeMap::<&String, Vec<(&Link, &Endpoint)>>::new();
        for endpoint in &endpoints {
            if let Some(link) = links.get(&endpoint.host_ifname) {
                let of_network = ports.entry(&endpoint.network_id).or_default();
                of_network.push((link, endpoint));
            }
        }

        let mut outcome = Ok(());
        for network in networks
            .iter()
            .filter(|network| !network.driver.is_direct())
        {
            if let Some(ports) = ports.get(&network.id) {
                outcome = outcome.and(self.mend_network(network, ports, &mut route));
            }
        }
        outcome
    }

    fn mend_network(
        &self,
        network: &Network,
        ports: &[(&Link, &Endpoint)],
        route: &mut Route,
    ) -> Result<()> {
        sysctl::forward_ipv4(&self.state.marks_dir())?;
        if ports.iter().any(|(_, endpoint)| endpoint.ipv6.is_some()) {
            sysctl::forward_ipv6(&self.state.marks_dir())?;
        }
        for (port, _) in ports.iter().filter(|(port, _)| !port.up) {
            route.set_up(&port.name)?;
        }
        if network.driver == Driver::Overlay {
            // Its bridge is restored together with the links to other hosts.
            return sysctl::change(sysctl::SEND_REDIRECTS, "0", &self.state.marks_dir());
        }

        let bridge = self.ensure_bridge(network, route)?;
        sysctl::mend_bridge(&bridge.name)?;
        for (port, endpoint) in ports {
            if port.master != Some(bridge.index) {
                reattach(network, &bridge, port, route)?;
            }
            // The kernel forgets neighbours when a link goes down or loses its addresses.
            if endpoint.cloud_metadata {
                isolation::pin_addresses(route, &bridge, port, endpoint)?;
            }
        }
        mend_addresses(network, &bridge, route)
    }
}

/// Puts a port back into its bridge, with the settings that it lost when it left.
fn reattach(network: &Network, bridge: &Link, port: &Link, route: &mut Route) -> Result<()> {
    route.set_master(&port.name, bridge)?;
    if network.settings.isolated {
        route.set_port(&port.name, InfoBridgePort::Isolated(true))?;
    }
    if sysctl::bridges_call_iptables() {
        route.set_port(&port.name, InfoBridgePort::HairpinMode(true))?;
    }
    route.notice_carrier(&port.name)?;
    route.notice_carrier(&bridge.name)
}

fn mend_addresses(network: &Network, bridge: &Link, route: &mut Route) -> Result<()> {
    let addresses = route.all_addresses()?;
    let routes = route.routes()?;
    for subnet in network.subnets() {
        let length = subnet.cidr.prefix_len();
        let has_address = addresses.contains(&(bridge.index, subnet.router(), length));
        let has_route = routes.iter().any(|known| {
            known.link == Some(bridge.index) && known.destination == subnet.cidr.trunc()
        });
        if has_address && has_route {
            continue;
        }

        if has_address {
            // The kernel makes the route only for a new address.
            route.delete_address(bridge, subnet.router(), length)?;
        } else if subnet.router().is_ipv6() {
            sysctl::with_ipv6(&bridge.name)?;
        }
        route.add_address(bridge, subnet.router(), length)?;
    }
    Ok(())
}
