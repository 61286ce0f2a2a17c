//! Connects an endpoint: address, bridge, veth pair, routes, ports, names. A failure undoes all
//! earlier steps.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::fd::AsRawFd;

use crate::conntrack::{self, FlowFilter};
use crate::error::{Error, Result};
use crate::model::{Attachment, Driver, Endpoint, EndpointSpec, Network, PortMapping, embed_ipv4};
use crate::netlink::{Link, Route};
use crate::networks::Networks;
use crate::nft::Ruleset;
use crate::nft::table::{NAME, Table};
use crate::nft::wire::Family;
use crate::plug::{mac_of, plug};
use crate::protocol::Protocol;
use crate::{direct, ipam, linger, names, overlay, owner, resolver, sysctl};

/// The MTU to use if the host has no default route.
pub(crate) const ETHERNET_MTU: u32 = 1500;

impl Networks {
    /// Connects a namespace to a network; undoes itself on error.
    ///
    /// The default route goes by the first network that is not internal.
    pub fn connect(&self, spec: &EndpointSpec<'_>) -> Result<Attachment> {
        if let Some(rootless) = &self.rootless {
            return rootless.connect(spec);
        }
        check(spec)?;
        let ipv4 = spec.ip.or(spec.former_ip).map(IpAddr::V4);
        for address in ipv4.into_iter().chain(spec.ip6.map(IpAddr::V6)) {
            self.free_address(spec.network, address)?;
        }
        let mut route = Route::open()?;
        let mut warnings = Vec::new();

        let (network, bridge, mut endpoint) = self.admit(spec, &mut route, &mut warnings)?;
        // The limits must be in place before a port answers.
        warnings.extend(self.pass_firewalls_or_warn());
        let plugged = plug(spec, &network, &bridge, &endpoint, &mut route)
            .and_then(|()| self.allow_metadata(spec, &mut endpoint))
            .and_then(|()| self.publish(&endpoint))
            .and_then(|()| self.serve_names(&network, &endpoint));
        if let Err(error) = plugged {
            // Report the first error.
            let _ = route.delete_link(&endpoint.host_ifname);
            let _ = Route::open_in(spec.netns)
                .and_then(|mut inside| direct::unplug(&mut inside, &endpoint));
            let _ = self.release_endpoint(&endpoint);
            let _ = self.sweep();
            return Err(error);
        }
        warnings.extend(self.invalid_names(&network, &endpoint));
        Ok(Attachment {
            endpoint,
            network,
            warnings,
        })
    }

    /// The part that needs the lock: from here on the record keeps the bridge and the address.
    fn admit(
        &self,
        spec: &EndpointSpec<'_>,
        route: &mut Route,
        warnings: &mut Vec<String>,
    ) -> Result<(Network, Link, Endpoint)> {
        let lock = self.state.lock()?;
        let network = self.settled(spec.network, route)?;
        if !network.admits(spec.of_cluster) {
            return Err(Error::NotAttachable(network.name));
        }
        let present = self.state.endpoints_of(spec.id)?;
        if present.iter().any(|e| e.network_id == network.id) {
            return Err(Error::AlreadyConnected {
                id: spec.id.to_owned(),
                network: network.name,
            });
        }
        // Lease first: if this process is killed, the lease shows that there may be leftovers.
        let lease = |address| self.state.lease(&network, spec.id, address);
        let is_offered = |ip: &Ipv4Addr| {
            network
                .subnets()
                .iter()
                .any(|subnet| subnet.offers((*ip).into()))
        };
        let ip = match (spec.ip, network.driver) {
            // Other nodes know a task by its address, so it can only run again with that one.
            (None, Driver::Overlay) if spec.of_cluster => lease(spec.former_ip)?,
            (None, Driver::Overlay) => lease(None)?,
            (Some(address), _) => {
                network.check_address(address.into(), spec.of_cluster)?;
                self.state.lease_this(&network, spec.id, address)?
            }
            (None, _) => lease(spec.former_ip.filter(is_offered)).or_else(|_| lease(None))?,
        };
        match self.make_room(spec, &network, ip, route, warnings) {
            Ok((bridge, endpoint)) => Ok((network, bridge, endpoint)),
            Err(error) => {
                // Report the first error.
                drop(lock);
                let _ = self.sweep();
                let _ = self.state.unlease(&network.id, ip, spec.id);
                Err(error)
            }
        }
    }

    /// Sets up the bridge, forwarding, the record and the table. The lock is held. With macvlan and
    /// ipvlan, the parent takes the place of the bridge.
    fn make_room(
        &self,
        spec: &EndpointSpec<'_>,
        network: &Network,
        address: Ipv4Addr,
        route: &mut Route,
        warnings: &mut Vec<String>,
    ) -> Result<(Link, Endpoint)> {
        let bridge = if network.driver.is_direct() {
            direct::parent(&network.settings, route)?
        } else {
            self.ensure_bridge(network, route)?
        };
        if !network.driver.is_direct() {
            sysctl::forward_ipv4(&self.state.marks_dir())?;
        }
        let has_ipv6 = match network.driver {
            Driver::Bridge => network.has_ipv6(),
            Driver::Overlay => overlay::prefix(network, &bridge).is_some(),
            Driver::Macvlan | Driver::Ipvlan => false,
        };
        if has_ipv6 {
            sysctl::forward_ipv6(&self.state.marks_dir())?;
        }
        if network.driver == Driver::Overlay {
            sysctl::change(sysctl::SEND_REDIRECTS, "0", &self.state.marks_dir())?;
        }
        let mut endpoint = describe(
            spec,
            network,
            &bridge,
            address,
            names::random_veth()?,
            warnings,
        );
        endpoint.netns = linger::number_of(spec.netns)?;
        if network.driver != Driver::Overlay {
            endpoint.ipv6 = self.choose_ipv6(network, &endpoint, spec.ip6)?;
        }
        self.state.record(&endpoint)?;
        let known = self.nft(|nft| nft.knows(network));
        match known.and_then(|known| if known { Ok(()) } else { self.rewrite() }) {
            Ok(()) => Ok((bridge, endpoint)),
            Err(error) => {
                let _ = self.state.forget(&endpoint);
                Err(error)
            }
        }
    }

    /// IPv6 addresses need no leases: the lock is held until the endpoint's record has this one.
    fn choose_ipv6(
        &self,
        network: &Network,
        endpoint: &Endpoint,
        wanted: Option<Ipv6Addr>,
    ) -> Result<Option<Ipv6Addr>> {
        wanted
            .map(|address| network.subnet_for(address.into()))
            .transpose()?;
        let Some(first) = network
            .subnets
            .iter()
            .find(|subnet| subnet.cidr.addr().is_ipv6())
        else {
            return Ok(None);
        };
        let (_, others) = self.occupied()?;
        let owner = |address| others.iter().find(|other| other.ipv6 == Some(address));
        if let Some(address) = wanted
            && let Some(owner) = owner(address)
        {
            return Err(Error::AddressTaken {
                network: network.name.clone(),
                address: address.into(),
                owner: owner.id.clone(),
            });
        }
        let offset = endpoint.ip.to_bits() & (u32::MAX >> endpoint.prefix_len);
        let subnets = network.subnets.iter();
        let mut candidates = subnets.flat_map(|subnet| ipam::ipv6_candidates(subnet, offset));
        let free = wanted.or_else(|| candidates.find(|address| owner(*address).is_none()));
        free.map(Some).ok_or_else(|| Error::NoAddressLeft {
            network: network.name.clone(),
            subnet: first.ip_range.unwrap_or(first.cidr),
        })
    }

    /// Reads the network again, now that the lock prevents changes.
    fn settled(&self, name_or_id: &str, route: &mut Route) -> Result<Network> {
        let network = self.get(name_or_id)?;
        if !network.default {
            return Ok(network);
        }
        // The host's routes may have changed since the subnet was chosen; while endpoints are there
        // it stays.
        if let Some(settled) = self.state.default_network()?
            && (route.link(names::DEFAULT_BRIDGE)?.is_some() || self.is_used(&network)?)
        {
            return Ok(settled);
        }
        // A leftover bridge may have the address of another subnet.
        if let Some(link) = route
            .link(names::DEFAULT_BRIDGE)?
            .filter(names::is_our_bridge)
        {
            owner::check(&[link], &self.state)?;
            route.delete_link(names::DEFAULT_BRIDGE)?;
        }
        let network = self.choose_default()?;
        self.state.settle_default(&network)?;
        Ok(network)
    }

    /// The network's bridge. It is brought up last, so that a bridge that is up is fully
    /// configured. The lock is held.
    pub(crate) fn ensure_bridge(&self, network: &Network, route: &mut Route) -> Result<Link> {
        let name = &network.bridge;
        let alias = format!("{}{}", names::BRIDGE_ALIAS, network.name);
        let found = route.link(name)?;
        match &found {
            Some(link) if names::is_our_bridge(link) && link.up => {
                owner::check(found.as_slice(), &self.state)?;
                return Ok(link.clone());
            }
            Some(link) if !names::is_our_bridge(link) => {
                let reason = format!(
                    "a link of this name exists and is a {} of another program",
                    link.kind
                );
                return Err(Error::Invalid {
                    what: "bridge",
                    value: name.clone(),
                    reason,
                });
            }
            Some(_) => {}
            None => {
                owner::check(&route.links()?, &self.state)?;
                let mtu = match (network.driver, network.mtu) {
                    (Driver::Overlay, _) => overlay::mtu(network, route)?,
                    (_, Some(mtu)) => mtu,
                    (_, None) => route.default_route_mtu()?.unwrap_or(ETHERNET_MTU),
                };
                let mac = names::mac_of(network.gateway);
                if network.settings.bridge_name.is_some() {
                    // Only the alias shows that it is ours, and a new link can't have one.
                    let draft = names::bridge_of(&network.id);
                    route.delete_link(&draft)?;
                    route.create_bridge(&draft, mac, mtu)?;
                    route.rename(&draft, name, &alias)?;
                } else {
                    route.create_bridge(name, mac, mtu)?;
                }
            }
        }
        let link = route.existing_link(name)?;
        sysctl::answer_loopback(name)?;
        match network.driver {
            Driver::Overlay => {
                sysctl::routed(name)?;
                let found = route.addresses()?;
                overlay::set_addresses(route, network, &[], &link, &found)?;
                overlay::allow_ipv6(network, &link)?;
                let alias = format!("{alias} of the cluster");
                route.set_up_as(name, &owner::alias(&alias, &self.state))?;
                overlay::route_range(route, network, &link)?;
            }
            _ => {
                if network.has_ipv6() {
                    sysctl::with_ipv6(name)?
                } else {
                    sysctl::without_ipv6(name)?
                }
                for subnet in network.subnets() {
                    route.add_address(&link, subnet.router(), subnet.cidr.prefix_len())?;
                }
                route.set_up_as(name, &owner::alias(&alias, &self.state))?;
            }
        }
        Ok(link)
    }

    fn is_used(&self, network: &Network) -> Result<bool> {
        let endpoints = self.state.endpoints()?;
        Ok(endpoints.iter().any(|e| e.network_id == network.id))
    }

    /// Lets an endpoint reach the metadata service if it may. Until it is plugged in, a neighbour
    /// could answer for its address.
    fn allow_metadata(&self, spec: &EndpointSpec<'_>, endpoint: &mut Endpoint) -> Result<()> {
        if !spec.cloud_metadata || !endpoint.publishes() {
            return Ok(());
        }
        let _lock = self.state.lock()?;
        self.state.record(&Endpoint {
            cloud_metadata: true,
            ..endpoint.clone()
        })?;
        endpoint.cloud_metadata = true;
        self.rewrite()
    }

    /// Puts an endpoint's ports into the maps.
    fn publish(&self, endpoint: &Endpoint) -> Result<()> {
        if endpoint.ports.is_empty() {
            return Ok(());
        }
        let elements = Ruleset::ports_of(endpoint);
        match self.nft(|nft| nft.add(&elements.by_map())) {
            // The last owner of the port has not taken its elements back yet.
            Err(Error::System { source, .. }) if is_conflict(&source) => {
                let _lock = self.state.lock()?;
                self.rewrite()?;
            }
            other => other?,
        }
        if endpoint.ipv6.is_some() {
            let _lock = self.state.lock()?;
            self.mend_ipv6_table()?;
        }
        forget_misdirected(std::slice::from_ref(endpoint))
    }

    /// Writes the whole table for the endpoints on record. The lock is held.
    pub(crate) fn rewrite(&self) -> Result<()> {
        // First, because a network that the IPv4 table knows is taken to have all its rules.
        self.mend_ipv6_table()?;
        let (table, _) = self.table()?;
        self.nft(|nft| nft.replace(&table))
    }

    /// Writes or removes the IPv6 table, and returns whether that was needed. The lock is held.
    pub(crate) fn mend_ipv6_table(&self) -> Result<bool> {
        let (networks, endpoints) = self.occupied()?;
        let table = Ruleset::of_ipv6(&networks, &endpoints);
        self.nft(|nft| match table {
            Some(table) if !nft.holds(&table)? => nft.replace(&table).map(|()| true),
            None if nft.has_table(Family::Ip6, NAME)? => {
                nft.remove_table(Family::Ip6, NAME).map(|()| true)
            }
            _ => Ok(false),
        })
    }

    /// The table as it is to be, and the endpoints that it is for.
    pub(crate) fn table(&self) -> Result<(Table, Vec<Endpoint>)> {
        let (networks, endpoints) = self.occupied()?;
        Ok((Ruleset::of(&networks, &endpoints), endpoints))
    }

    /// Repairs external changes to the table and to our rules in other firewalls, and restarts the
    /// resolver if it is needed. Returns whether the table was changed.
    pub fn mend(&self) -> Result<bool> {
        if let Some(rootless) = &self.rootless {
            return rootless.inside(Networks::mend);
        }
        let changed = self.mend_table()?;
        let endpoints = self.state.endpoints()?;
        if Networks::seems_cut_off(&endpoints)? {
            self.mend_links()?;
        }
        self.pass_firewalls()?;
        for network in self.list()? {
            if let Some(endpoint) = endpoints.iter().find(|e| e.network_id == network.id) {
                // Such an endpoint can block queries in its namespace, which must not hold up
                // others.
                if endpoint.is_direct() && resolver::is_running(&self.state)? {
                    continue;
                }
                self.serve_names(&network, endpoint)?;
            }
        }
        Ok(changed)
    }

    pub(crate) fn mend_table(&self) -> Result<bool> {
        let _lock = self.state.lock()?;
        let (table, endpoints) = self.table()?;
        if endpoints.is_empty() {
            return Ok(false);
        }
        let changed =
            endpoints.iter().any(|endpoint| endpoint.ipv6.is_some()) && self.mend_ipv6_table()?;
        if self.nft(|nft| nft.holds(&table))? {
            return Ok(changed);
        }
        self.nft(|nft| nft.replace(&table))?;
        forget_misdirected(&endpoints)?;
        Ok(true)
    }

    /// Opens other firewalls and returns warnings. An unreadable table is not an error.
    fn pass_firewalls_or_warn(&self) -> Vec<String> {
        match self.pass_firewalls() {
            Ok(problems) => [problems.blocking, problems.unreadable].concat(),
            Err(error) => vec![format!("other firewalls may drop packets: {error}")],
        }
    }

    /// A warning for each name that is not a valid DNS name.
    fn invalid_names(&self, network: &Network, endpoint: &Endpoint) -> Vec<String> {
        let named = self.is_named(network);
        let names = std::iter::once(&endpoint.hostname)
            .chain(&endpoint.aliases)
            .filter(|_| named);
        let bad = names.filter(|name| !resolver::is_name(name));
        bad.map(|name| {
            format!("{name:?} can't be looked up: labels are 1 to 63 letters, digits, '-' and '_'")
        })
        .collect()
    }

    fn serve_names(&self, network: &Network, endpoint: &Endpoint) -> Result<()> {
        if !self.is_named(network) {
            return Ok(());
        }
        resolver::ensure(&self.options.resolver, &self.state, endpoint)
    }
}

fn check(spec: &EndpointSpec<'_>) -> Result<()> {
    names::check_endpoint_id(spec.id)?;
    names::check_link_name(spec.ifname)?;
    match spec
        .ports
        .iter()
        .find(|port| port.host_port == 0 || port.container_port == 0)
    {
        Some(port) => Err(Error::Invalid {
            what: "published port",
            value: port.to_string(),
            reason: "ports are numbers from 1 to 65535; a host port is chosen by reserving it"
                .to_owned(),
        }),
        None => Ok(()),
    }
}

fn describe(
    spec: &EndpointSpec<'_>,
    network: &Network,
    bridge: &Link,
    ip: Ipv4Addr,
    host_ifname: String,
    warnings: &mut Vec<String>,
) -> Endpoint {
    let mut ports = spec.ports.clone();
    if !network.publishes() && !ports.is_empty() {
        let kind = if network.internal {
            "internal"
        } else {
            "not routed by this host"
        };
        warnings.push(format!(
            "network {:?} is {kind}: no port is published on it",
            network.name
        ));
        ports.clear();
    }
    let range = network
        .ranges()
        .into_iter()
        .find(|range| range.0.contains(&ip));
    let (range, gateway) = range.unwrap_or((network.subnet, network.gateway));
    let pid = std::process::id();
    let descriptor = spec.netns.as_raw_fd();
    Endpoint {
        id: spec.id.to_owned(),
        network: network.name.clone(),
        network_id: network.id.clone(),
        internal: network.internal,
        ifname: spec.ifname.to_owned(),
        host_ifname,
        hostname: spec.hostname.clone(),
        aliases: spec.aliases.clone(),
        dns: spec.dns.clone(),
        netns: 0,
        ip,
        ipv6: overlay::prefix(network, bridge).map(|prefix| embed_ipv4(prefix, ip)),
        prefix_len: match network.driver {
            Driver::Overlay => network.subnet.prefix_len(),
            _ => range.prefix_len(),
        },
        gateway,
        mac: match network.driver {
            Driver::Ipvlan => String::new(),
            _ => mac_of(spec, ip).to_string(),
        },
        mtu: network.settings.mtu.unwrap_or(bridge.mtu),
        ports,
        cloud_metadata: false,
        connected: jiff::Timestamp::now(),
        links: spec.links.to_vec(),
        definition: (!network.subnets.is_empty()).then(|| network.clone().into()),
        netns_path: format!("/proc/{pid}/fd/{descriptor}").into(),
    }
}

/// Deletes flows to published UDP ports that lead to the wrong target. They would last as long as
/// their client keeps sending.
fn forget_misdirected(endpoints: &[Endpoint]) -> Result<()> {
    let published = endpoints.iter().flat_map(|endpoint| {
        let udp = |port: &&PortMapping| port.protocol == Protocol::Udp;
        let ports = endpoint.ports.iter().filter(udp);
        ports.flat_map(|port| {
            endpoint
                .addresses()
                .map(|address| (port.host_port, address))
        })
    });
    let published: Vec<(u16, IpAddr)> = published.collect();
    let answers = |port: u16, address: IpAddr| {
        let mut owners = published.iter().filter(|(number, _)| *number == port);
        owners.clone().next().is_none() || owners.any(|(_, owner)| *owner == address)
    };
    if published.is_empty() {
        Ok(())
    } else {
        conntrack::forget(FlowFilter::Udp, |flow| {
            !answers(flow.destination.1, flow.answered_by.0)
        })
    }
}

fn is_conflict(error: &std::io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EEXIST | libc::EBUSY))
}
