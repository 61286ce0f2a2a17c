//! Networks of the cluster on this host: bridges whose addresses come from this host's slices.
//! Their definitions come from the cluster, so they are kept until reboot only. How packets reach
//! the bridges of other hosts is not decided here: see [`Transport`].

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net};
use spec::network_driver::DriverOptions;

use crate::error::{Error, Result};
use crate::ipam;
use crate::model::{
    Driver, Endpoint, Network, OverlaySpec, Problem, all_ranges, embed_ipv4, embed_range,
    first_host,
};
use crate::names;
use crate::netlink::{Action, Link, OnlinkRoute, Route, Rule};
use crate::networks::Networks;
use crate::resolver::SharedNames;
use crate::sysctl;
use crate::transport::{IPV6_MIN_MTU, Transport};

/// The priority of source rules in an endpoint's namespace: before its main table.
const BY_SOURCE: u32 = 900;

impl Networks {
    /// Replaces the names on shared networks. Queries get the new ones as soon as this returns.
    pub fn put_names(&self, names: &SharedNames) -> Result<()> {
        self.state.put_shared_names(names)
    }

    /// Removes all names on shared networks.
    pub fn remove_names(&self) -> Result<()> {
        self.state.remove_shared_names()
    }

    /// Defines or updates a network of the cluster on this host. Its endpoints keep their
    /// addresses, even in a slice that this host no longer has.
    ///
    /// Refused where the host uses the range for something else, and where it has a network of its
    /// own of that name.
    pub fn put_overlay(&self, spec: &OverlaySpec) -> Result<Network> {
        check(spec)?;
        let known = self.state.overlay(&spec.name)?;
        if let Some(known) = known
            && same(&known, spec)
        {
            return Ok(known);
        }
        let _lock = self.state.lock()?;
        let network = self.admit_overlay(spec)?;
        self.redefine(&network)?;
        Ok(network)
    }

    /// Updates this host's slices of the cluster's networks, by network id. A network that has no
    /// slice any more keeps those that it had. Returns the ids of networks that have endpoints, and
    /// what went wrong with single networks.
    pub fn update_slices(
        &self,
        slices: &BTreeMap<String, Vec<Ipv4Net>>,
    ) -> Result<(BTreeSet<String>, Vec<Problem>)> {
        let mut problems = Vec::new();
        let _lock = self.state.lock()?;
        for mut network in self.state.overlays()? {
            match slices.get(&network.id) {
                Some(slices) if !slices.is_empty() && !is_same_set(slices, &network.slices) => {
                    network.slices = kept_first(&network.slices, slices);
                    network.gateway = network.slices.first().map_or(network.gateway, gateway_of);
                    let redefined = self.redefine(&network);
                    problems.extend(redefined.err().map(|error| problem(&network, &error)));
                }
                _ => {}
            }
        }
        let endpoints = self.state.endpoints()?.into_iter();
        let here = endpoints.map(|endpoint| endpoint.network_id).collect();
        Ok((here, problems))
    }

    /// Writes a definition, and updates the bridge and the table to match. The lock is held.
    fn redefine(&self, network: &Network) -> Result<()> {
        let (_, mut endpoints) = self.occupied()?;
        endpoints.retain(|endpoint| endpoint.network_id == network.id);
        if endpoints.is_empty() {
            return self.state.define_overlay(network);
        }
        // Addresses first: what is leased from a new slice is routed from its first packet on.
        let mut route = Route::open()?;
        if let Some(bridge) = route.link(&network.bridge)? {
            let found = route.addresses()?;
            set_addresses(&mut route, network, &endpoints, &bridge, &found)?;
            route_range(&mut route, network, &bridge)?;
        }
        self.state.define_overlay(network)?;
        self.rewrite()
    }

    /// The network that is asked for, if this host can have it. The lock is held.
    fn admit_overlay(&self, spec: &OverlaySpec) -> Result<Network> {
        let known = self.state.overlay(&spec.name)?;
        let local = self.list()?.into_iter();
        let mut local = local.filter(|network| network.driver != Driver::Overlay);
        if local.any(|network| network.name == spec.name) {
            return Err(Error::NameTaken(spec.name.clone()));
        }
        let endpoints = match &known {
            Some(known) => self.endpoints_of_network(&known.id)?,
            None => Vec::new(),
        };
        if let Some(known) = &known
            && (known.id != spec.id || known.subnet != spec.subnet.trunc())
        {
            if !endpoints.is_empty() {
                return Err(Error::InUse {
                    network: format!("{} (a former one of that name)", known.name),
                    endpoints: endpoints.into_iter().map(|endpoint| endpoint.id).collect(),
                });
            }
            self.state.forget_leases(known);
        }
        if endpoints.is_empty() {
            self.free_range(spec.subnet.into(), &spec.id)?;
            self.check_overlap(spec)?;
        }
        let mut network = of(spec);
        if let Some(known) = known.filter(|known| known.id == spec.id) {
            network.created = known.created;
            network.slices = kept_first(&known.slices, &network.slices);
            network.gateway = network.slices.first().map_or(network.gateway, gateway_of);
        }
        Ok(network)
    }

    fn check_overlap(&self, spec: &OverlaySpec) -> Result<()> {
        let mut used = self.ranges_in_use(&mut Route::open()?)?;
        let others = self.state.overlays()?.into_iter();
        let others = others.filter(|other| other.name != spec.name);
        for other in others {
            let ranges = all_ranges(other.subnet, other.ipv6);
            used.extend(ranges.map(|range| (range, format!("network {:?}", other.name))));
        }
        match find_overlap(spec.subnet, spec.ipv6, &used) {
            Some((subnet, other, owner)) => Err(Error::RangeInUse {
                network: spec.name.clone(),
                subnet,
                other,
                owner: owner.to_owned(),
            }),
            None => Ok(()),
        }
    }

    /// Restores the bridges of the cluster's networks if another program has deleted or changed
    /// them. Returns what went wrong with single networks.
    pub fn restore_overlays(&self, route: &mut Route) -> Result<Vec<Problem>> {
        let _lock = self.state.lock()?;
        let mut endpoints = BTreeMap::<String, Vec<Endpoint>>::new();
        for endpoint in self.state.endpoints()? {
            let of_network = endpoints.entry(endpoint.network_id.clone()).or_default();
            of_network.push(endpoint);
        }

        // Listing takes as long as there are links, so it is done once for all networks.
        let mut found = Interfaces::read(route)?;
        let mut problems = Vec::new();
        for network in self.state.overlays()? {
            if let Some(endpoints) = endpoints.get(&network.id) {
                let restored = self.restore_overlay(route, &network, endpoints, &mut found);
                problems.extend(restored.err().map(|error| problem(&network, &error)));
            }
        }
        Ok(problems)
    }

    fn restore_overlay(
        &self,
        route: &mut Route,
        network: &Network,
        endpoints: &[Endpoint],
        found: &mut Interfaces,
    ) -> Result<()> {
        let bridge = self.ensure_bridge(network, route)?;
        if found.links.get(&bridge.name) != Some(&bridge) {
            // It has just been created or brought up.
            *found = Interfaces::read(route)?;
        }
        set_addresses(route, network, endpoints, &bridge, &found.addresses)?;
        route_range(route, network, &bridge)?;
        sysctl::routed(&network.bridge)?;

        for endpoint in endpoints {
            let Some(port) = found.links.get(&endpoint.host_ifname) else {
                continue;
            };
            if port.master != Some(bridge.index) {
                route.set_master(&port.name, &bridge)?;
                route.notice_carrier(&port.name)?;
                route.notice_carrier(&bridge.name)?;
            }
            if network.settings.isolated {
                // Its container may end at any moment, and the next check tries again.
                let _ = crate::isolation::pin_on_host(route, &bridge, port, endpoint);
            }
        }
        Ok(())
    }

    /// Returns whether a network of the cluster with one of these bridges has endpoints on this
    /// host.
    pub fn has_endpoints_on(&self, bridges: &BTreeSet<&str>) -> Result<bool> {
        let mut overlays = self.state.overlays()?;
        overlays.retain(|network| bridges.contains(network.bridge.as_str()));
        if overlays.is_empty() {
            return Ok(false);
        }

        let ids: BTreeSet<&String> = overlays.iter().map(|network| &network.id).collect();
        let endpoints = self.state.endpoints()?;
        Ok(endpoints
            .iter()
            .any(|endpoint| ids.contains(&endpoint.network_id)))
    }

    /// Lets this host forward packets between its links. [`sweep`](Self::sweep) restores what was
    /// before, when nothing needs it any more.
    pub fn enable_forwarding(&self, ipv6: bool) -> Result<()> {
        let marks = self.state.marks_dir();
        if ipv6 {
            sysctl::forward_ipv6(&marks)?;
        }
        sysctl::forward_ipv4(&marks)?;
        sysctl::change(sysctl::SEND_REDIRECTS, "0", &marks)
    }

    fn endpoints_of_network(&self, id: &str) -> Result<Vec<Endpoint>> {
        let mut endpoints = self.state.endpoints()?;
        endpoints.retain(|endpoint| endpoint.network_id == id);
        Ok(endpoints)
    }
}

/// The links of this host by their names, and their IPv4 addresses.
struct Interfaces {
    links: BTreeMap<String, Link>,
    addresses: Vec<(u32, Ipv4Addr, u8)>,
}

impl Interfaces {
    fn read(route: &mut Route) -> Result<Interfaces> {
        let links = route.links()?.into_iter();
        Ok(Interfaces {
            links: links.map(|link| (link.name.clone(), link)).collect(),
            addresses: route.addresses()?,
        })
    }
}

/// The first range of a cluster network that overlaps one in use, with the range that it overlaps
/// and its owner.
pub fn find_overlap(
    subnet: Ipv4Net,
    ipv6: Option<Ipv6Addr>,
    used: &[(IpNet, String)],
) -> Option<(IpNet, IpNet, &str)> {
    ipam::collision(all_ranges(subnet, ipv6), used)
}

fn problem(network: &Network, error: &Error) -> Problem {
    Problem {
        network: Some(network.id.clone()),
        reason: format!(
            "the bridge of network {:?} can't be set up: {}",
            network.name,
            error.in_full()
        ),
    }
}

/// The MTU of a cluster network's bridge: that of the link to other hosts, or less if requested.
pub(crate) fn mtu(network: &Network, route: &mut Route) -> Result<u32> {
    let transport = Transport::of(network.encrypted);
    let most = match route.link(transport.link())? {
        Some(link) => link.mtu,
        None => transport.mtu(
            route
                .default_route_mtu()?
                .unwrap_or(crate::connect::ETHERNET_MTU),
        ),
    };
    Ok(network.mtu.map_or(most, |mtu| mtu.min(most)))
}

/// Gives a bridge the gateway of each slice, and of each endpoint that has another; takes others
/// off it. `of_host` has the addresses that all links have now.
pub(crate) fn set_addresses(
    route: &mut Route,
    network: &Network,
    endpoints: &[Endpoint],
    bridge: &Link,
    of_host: &[(u32, Ipv4Addr, u8)],
) -> Result<()> {
    let slices = network.ranges();
    let mut wanted: BTreeSet<(Ipv4Addr, u8)> = slices
        .iter()
        .map(|(slice, gateway)| (*gateway, slice.prefix_len()))
        .collect();
    let found: Vec<(Ipv4Addr, u8)> = of_host
        .iter()
        .filter(|(link, ..)| *link == bridge.index)
        .map(|(_, address, prefix_len)| (*address, *prefix_len))
        .collect();
    for endpoint in endpoints {
        let of = |(gateway, _): &&(Ipv4Addr, u8)| *gateway == endpoint.gateway;
        wanted.extend(found.iter().find(of));
    }
    for (address, prefix_len) in wanted.iter().filter(|one| !found.contains(one)) {
        route.add_address(bridge, *address, *prefix_len)?;
    }
    for (address, prefix_len) in found.iter().filter(|one| !wanted.contains(one)) {
        route.delete_address(bridge, *address, *prefix_len)?;
    }
    Ok(())
}

/// The IPv6 prefix of the endpoints on a bridge, if they have IPv6.
pub(crate) fn prefix(network: &Network, bridge: &Link) -> Option<Ipv6Addr> {
    network.ipv6.filter(|_| bridge.mtu >= IPV6_MIN_MTU)
}

/// Enables or disables IPv6 on a bridge. Call it before the bridge is up.
pub(crate) fn allow_ipv6(network: &Network, bridge: &Link) -> Result<()> {
    match prefix(network, bridge) {
        Some(_) => sysctl::with_ipv6(&bridge.name),
        None => sysctl::without_ipv6(&bridge.name),
    }
}

/// Lets all packets for a network end at its bridge, unless they have a route to another host. An
/// endpoint may have an address that is in no slice. The bridge must be up.
pub(crate) fn route_range(route: &mut Route, network: &Network, bridge: &Link) -> Result<()> {
    route.put_link_route(bridge, network.subnet)?;
    set_ipv6(route, network, bridge)
}

/// Gives a bridge an IPv6 address for each IPv4 address. Their prefix covers the whole network.
fn set_ipv6(route: &mut Route, network: &Network, bridge: &Link) -> Result<()> {
    allow_ipv6(network, bridge)?;
    let Some(prefix) = prefix(network, bridge) else {
        return Ok(());
    };
    let length = embed_range(prefix, network.subnet).prefix_len();
    let addresses = route.addresses()?.into_iter();
    let own = addresses.filter(|(link, ..)| *link == bridge.index);
    let wanted = own.map(|(_, address, _)| (embed_ipv4(prefix, address), length));
    route.set_ipv6(bridge, &wanted.collect())
}

/// The addresses and routes of an endpoint's link, in its namespace: everything goes by the
/// gateway, so that the host sees every packet and the answer to each.
pub(crate) fn set_routes(
    inside: &mut Route,
    link: &Link,
    network: &Network,
    endpoint: &Endpoint,
) -> Result<()> {
    inside.add_address(link, endpoint.ip, 32)?;
    inside.set_up(&link.name)?;
    let own = endpoint.ip.into();
    let gateway = endpoint.gateway;
    let subnet = IpNet::V4(network.subnet);
    route(
        inside,
        link,
        network,
        endpoint,
        (own, gateway.into(), subnet),
    )?;
    if let Some(own) = endpoint.ipv6 {
        inside.add_address(link, own, 128)?;
        let gateway = embed_ipv4(own, gateway).into();
        let subnet = embed_range(own, network.subnet).into();
        route(
            inside,
            link,
            network,
            endpoint,
            (own.into(), gateway, subnet),
        )?;
    }
    Ok(())
}

/// The routes of an endpoint that has an address, to a gateway, to a network's range and out.
fn route(
    inside: &mut Route,
    link: &Link,
    network: &Network,
    endpoint: &Endpoint,
    (own, gateway, subnet): (IpAddr, IpAddr, IpNet),
) -> Result<()> {
    let subnet = OnlinkRoute {
        destination: subnet,
        ..OnlinkRoute::default_by(gateway, crate::netlink::MAIN_TABLE)
    };
    inside.apply_all(vec![subnet.put(link.index)])?;
    if network.internal || inside.add_default_route(gateway, Some(link))? {
        return Ok(());
    }
    // The default route uses another network, but requests that arrive on this one must be answered
    // on it.
    let table = u32::from(endpoint.ip);
    let rule = Rule {
        ipv6: own.is_ipv6(),
        priority: BY_SOURCE,
        source: Some(own),
        mark: None,
        invert: false,
        action: Action::Lookup(table),
    };
    let back = OnlinkRoute::default_by(gateway, table);
    inside.apply_all(vec![back.put(link.index), rule.put()])
}

/// The slices that are wanted, those that are known already first: the first one's gateway is the
/// network's.
fn kept_first(known: &[Ipv4Net], wanted: &[Ipv4Net]) -> Vec<Ipv4Net> {
    let kept = known.iter().filter(|slice| wanted.contains(slice));
    let new = wanted.iter().filter(|slice| !known.contains(slice));
    kept.chain(new).copied().collect()
}

fn is_same_set(one: &[Ipv4Net], other: &[Ipv4Net]) -> bool {
    one.len() == other.len() && one.iter().all(|slice| other.contains(slice))
}

fn gateway_of(slice: &Ipv4Net) -> Ipv4Addr {
    first_host(*slice)
}

fn check(spec: &OverlaySpec) -> Result<()> {
    names::check_network_name(&spec.name)?;
    let invalid = |what, value: String, reason: String| {
        Err(Error::Invalid {
            what,
            value,
            reason,
        })
    };
    if spec.id.is_empty() || !spec.id.bytes().all(|b| b.is_ascii_alphanumeric()) {
        let reason = "letters and digits are needed".to_owned();
        return invalid("network id", spec.id.clone(), reason);
    }
    if spec.slices.is_empty() {
        let reason = format!("this host has no slice of network {:?} yet", spec.name);
        return invalid("slices", String::new(), reason);
    }
    match spec
        .slices
        .iter()
        .find(|slice| !spec.subnet.contains(*slice) || slice.prefix_len() > 30)
    {
        Some(slice) => {
            let reason = format!(
                "a part of {} with room for an endpoint is needed",
                spec.subnet
            );
            invalid("slice", slice.to_string(), reason)
        }
        None => Ok(()),
    }
}

fn of(spec: &OverlaySpec) -> Network {
    let slices: Vec<Ipv4Net> = spec.slices.iter().map(Ipv4Net::trunc).collect();
    Network {
        name: spec.name.clone(),
        id: spec.id.clone(),
        driver: Driver::Overlay,
        bridge: names::overlay_bridge(&spec.id),
        subnet: spec.subnet.trunc(),
        ipv6: spec.ipv6.filter(|_| sysctl::has_ipv6()),
        gateway: first_host(slices.first().copied().unwrap_or(spec.subnet)),
        slices,
        internal: spec.internal,
        attachable: spec.attachable,
        encrypted: spec.encrypted,
        mtu: spec.mtu,
        labels: spec.labels.clone(),
        options: Default::default(),
        subnets: Vec::new(),
        settings: DriverOptions {
            isolated: spec.isolated,
            ..DriverOptions::default()
        },
        created: jiff::Timestamp::now(),
        default: false,
    }
}

/// Whether nothing has changed; the order of slices doesn't matter.
fn same(known: &Network, spec: &OverlaySpec) -> bool {
    let wanted = of(spec);
    is_same_set(&wanted.slices, &known.slices)
        && *known
            == Network {
                created: known.created,
                slices: known.slices.clone(),
                gateway: known.gateway,
                ..wanted
            }
}
