//! The table `ip mini-cluster`, as a pure function of the fabric; and `ip6 mini-cluster`, which
//! mirrors it.
//!
//! | concern | where |
//! |---|---|
//! | which packets of other hosts are accepted, and their conntrack zone: two hosts may forward the same client port | `guard` -> `from-hosts` |
//! | tunnel packets are not tracked: that costs memory, and more time than forwarding them | `guard`, `carry` |
//! | only hosts of the fabric may send them, not outsiders, removed hosts or endpoints | `input`, `forward` |
//! | only their kernels, and through the tunnel if there is one | `leave`, `carry`, `input` |
//! | an endpoint sends with an address of its own slice only | `arrive` -> `from-BRIDGE` |
//! | packets of encrypted networks come and go by their own link, and that link's by the tunnel, or not at all | `guard`, `input`, `leave` |
//! | replies return through the host that forwarded the request: the flow is marked by the frame's sender, and its replies inherit the mark | `arrive` -> `from-BRIDGE` |
//! | a network's endpoints reach no other network's, and on an isolated one not each other | `arrive` -> `to-BRIDGE` |
//! | a service has had no backend for a while ([`outages`](crate::outages)): refused at once | `arrive`, `send`, `balance`, `balance-local` -> `refuse` |
//! | a port that is published on 127.0.0.1 is refused to everybody but the host itself | `balance` -> `refuse` |
//! | a port that is published on `::` is balanced only for the IPv6 clients that this host forwards | `balance`, `balance-local` |
//! | a connection gets its backend, by virtual address or by published port | `balance`, `balance-local` -> `vip-N`, `port-N`, N being the number of backends |
//! | a task on the standby side of a release gets the backends of that side, or waits for one | `arrive`, `balance` -> `standby-vip-N` |
//! | a backend that has just died refuses nothing: the client asks again and gets another | `forward`, `input` -> `shield` |
//! | its address is not resolved either: hosts that have not heard of its death yet still send there | `arrive`, `leave` |
//! | outsiders reach endpoints only through published ports; `internal` | `forward` |
//! | so do hosts that have no slice of a network | `forward` -> `visitors` |
//! | a reply loses its mark when it leaves | `leave` |
//! | an endpoint that reaches itself, forwarded clients, 127.0.0.1, the way out | `postrouting` |
//!
//! IPv6 adds two concerns: neighbour discovery passes (`arrive`); and a host masquerades outside
//! requests that it forwards to another host (`postrouting`), because it can't tell which clients
//! are hosts too.
//!
//! Rules are the same for one service and for thousands: backends are elements of maps, and a
//! change of them is a few elements. A map's key ends in the number of a backend among those of its
//! service, which a rule draws.

mod balance;
mod chain_names;
mod chains;
#[cfg(test)]
pub(crate) mod samples;
mod shield;
#[cfg(test)]
mod tests;
mod visitors;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use ipnet::{IpNet, Ipv4Net};
use network::OUR_LINKS;
use network::nft::table::{CLUSTER_TABLE, Datum, Element, Set, Table, Type};
use network::nft::wire::Family;
use network::transport::{ENCRYPTED_LINK, INNER_PORT, TUNNEL_LINK, Transport};

use crate::ipv6::{self, Mirror};
use crate::links::plan::{
    self, RETURN_MARK, RETURN_MASK, TRANSPORT_MASK, return_mark, return_marks,
};
use crate::model::{Fabric, IpVersion, Overlay};
use balance::Balance;
use shield::{ITSELF, REFUSING, SHIELDED};

/// The first chain for incoming packets.
const GUARD: &str = "guard";
/// Its subchain for packets from other hosts.
const FROM_HOSTS: &str = "from-hosts";
/// The chain for incoming packets before NAT.
const ARRIVE: &str = "arrive";
/// The chain for packets to this host.
const INPUT: &str = "input";
/// The chain for forwarded packets.
const FORWARD: &str = "forward";
/// The chain for source NAT.
const LAST: &str = "postrouting";

const BRIDGES: &str = "bridges";
const LINKS: &str = "links";
const INSIDE: &str = "inside";
const SUBNETS: &str = "subnets";
const OUTGOING: &str = "outgoing";
const ENCRYPTED: &str = "encrypted";
const ENCRYPTED_LINKS: &str = "encrypted_links";
const HOSTS: &str = "hosts";
const TUNNELLED: &str = "tunnelled";
const ZONES: &str = "zones";
const MARKS: &str = "marks";
const SOURCES: &str = "sources";
const DESTINATIONS: &str = "destinations";
const VIPS: &str = "vips";
pub(crate) const PORTS: &str = "ports";
const BACKENDS: &str = "backends";
const STANDBY_CALLS: &str = "standby_calls";
const STANDBY_VIPS: &str = "standby_vips";
const STANDBY_BACKENDS: &str = "standby_backends";
const TARGETS: &str = "targets";
const REFUSED_VIPS: &str = "refused_vips";
const PRIVATE_PORTS: &str = "private_ports";
const IPV6_PORTS: &str = "ipv6_ports";
const REFUSED_PORTS: &str = "refused_ports";
const DEPARTED: &str = "departed";

/// Seconds for which a backend's refusals are kept from clients: longer than it takes until it is
/// withdrawn everywhere.
const SHIELD: u32 = 2;
/// Seconds after the first refusal until refusals are hidden again. In between they pass, so
/// clients of a closed port see one when they retry after 1 and 3 s. A longer time would expose a
/// backend that refused during startup and dies soon after.
const UNSHIELDED: u32 = 5;

/// The table for this fabric, and for addresses of this host whose backends died a moment ago.
pub(crate) fn of(fabric: &Fabric, departed: &BTreeSet<Ipv4Addr>) -> Table {
    let mut table = of_one_family(fabric, departed);
    // Hosts carry packets of both families over IPv4.
    let own = fabric.own.address;
    for chain in &mut table.chains {
        match &*chain.name {
            GUARD => chain.rules.insert(0, chains::untrack_incoming(own)),
            INPUT => drop(
                chain
                    .rules
                    .splice(0..0, chains::drop_external_vxlan(fabric)),
            ),
            FORWARD => drop(chain.rules.splice(0..0, chains::drop_forwarded_vxlan())),
            LAST => chain.rules.insert(0, network::translate_proxied()),
            _ => {}
        }
    }

    table.chains.push(chains::carry(fabric));
    let hosts = fabric.peers.values().map(|host| host.address);
    table.sets.push(set(
        HOSTS,
        &[Type::Address],
        hosts.map(|address| vec![Datum::Address(address.into())]),
    ));
    if fabric.tunnels_plain() {
        let hosts = fabric.peers.values().filter(|host| host.tunnelled);
        let addresses = hosts.map(|host| vec![Datum::Address(host.address.into())]);
        table.sets.push(set(TUNNELLED, &[Type::Address], addresses));
    }
    table
}

/// What the tables of both families have.
fn of_one_family(fabric: &Fabric, departed: &BTreeSet<Ipv4Addr>) -> Table {
    let balance = Balance::of(fabric);
    let mut sets = links(fabric);
    sets.extend(ranges(fabric));
    if fabric.encrypts() {
        sets.extend(encrypted(fabric));
    }
    if private_ports(fabric).next().is_some() {
        sets.push(set(
            PRIVATE_PORTS,
            &[Type::Protocol, Type::Port],
            private_ports(fabric),
        ));
    }
    let ipv6_ports = ipv6_ports(fabric);
    if !ipv6_ports.is_empty() {
        sets.push(set(IPV6_PORTS, &[Type::Protocol, Type::Port], ipv6_ports));
    }
    sets.extend(visitors::sets(fabric));
    sets.extend(peers(fabric));
    sets.extend(balance.sets(fabric, departed));
    if fabric.has_sides() {
        sets.extend(balance.standby_sets());
    }
    sets.extend([
        set_with_timeout(REFUSING, UNSHIELDED),
        set_with_timeout(SHIELDED, SHIELD),
    ]);

    Table {
        family: Family::Ip,
        name: CLUSTER_TABLE,
        sets,
        chains: chains::of(fabric, &balance),
    }
}

/// Returns the table for IPv6, or `None` if nothing has IPv6.
pub(crate) fn of_ipv6(fabric: &Fabric, departed: &BTreeSet<Ipv4Addr>) -> Option<Table> {
    let part = ipv6::part(fabric)?;
    let mut table = Mirror::of(&part).table(of_one_family(&part, departed));
    for chain in &mut table.chains {
        match &*chain.name {
            ARRIVE => chain.rules.insert(0, chains::neighbours()),
            LAST => chain.rules.extend(chains::masquerade_forwarded(&part)),
            _ => {}
        }
    }
    table
        .chains
        .extend(chains::around_reverse_path_filter(&part));
    Some(table)
}

/// The networks that have a bridge here.
fn local_networks(fabric: &Fabric) -> impl Iterator<Item = (&str, &Overlay)> {
    let networks = fabric.networks.values();
    networks.filter_map(|network| Some((network.bridge.as_deref()?, network)))
}

/// The transports that are in use.
fn transports(fabric: &Fabric) -> impl Iterator<Item = Transport> {
    let transports = Transport::ALL.into_iter();
    transports.filter(|transport| *transport == Transport::Plain || fabric.encrypts())
}

fn links(fabric: &Fabric) -> Vec<Set> {
    fn link(name: &str) -> Datum {
        Datum::Link(name.to_owned())
    }

    let bridges: BTreeSet<&str> = local_networks(fabric).map(|(bridge, _)| bridge).collect();
    let to_hosts = transports(fabric).map(|transport| -> &str { transport.link() });
    let inside = local_networks(fabric).flat_map(|(bridge, network)| {
        let to_hosts = Transport::of(network.encrypted).link();
        [(bridge, bridge), (bridge, to_hosts), (to_hosts, bridge)]
    });
    let verdicts = |chain: fn(&str) -> String| {
        let elements = bridges.iter().map(|bridge| Element {
            key: vec![link(bridge)],
            value: vec![Datum::Jump(Cow::Owned(chain(bridge)))],
        });
        elements.collect()
    };

    vec![
        set(
            BRIDGES,
            &[Type::Link],
            bridges.iter().map(|bridge| vec![link(bridge)]),
        ),
        set(
            LINKS,
            &[Type::Link],
            bridges
                .iter()
                .copied()
                .chain(to_hosts)
                .map(|name| vec![link(name)]),
        ),
        set(
            INSIDE,
            &[Type::Link, Type::Link],
            inside.map(|(from, to)| vec![link(from), link(to)]),
        ),
        map(
            SOURCES,
            &[Type::Link],
            &[Type::Verdict],
            verdicts(chain_names::from),
        ),
        map(
            DESTINATIONS,
            &[Type::Link],
            &[Type::Verdict],
            verdicts(chain_names::to),
        ),
    ]
}

fn ranges(fabric: &Fabric) -> Vec<Set> {
    // The kernel takes no ranges that overlap.
    let ranges = |keep: fn(&&Overlay) -> bool| {
        let subnets = fabric.networks.values().filter(keep);
        let subnets: Vec<Ipv4Net> = subnets.map(|network| network.subnet.trunc()).collect();
        let ranges = Ipv4Net::aggregate(&subnets).into_iter();
        ranges.map(|range| vec![Datum::Range(IpNet::V4(range))])
    };
    vec![
        set(SUBNETS, &[Type::Range], ranges(|_| true)),
        set(OUTGOING, &[Type::Range], ranges(|n| !n.internal)),
    ]
}

/// The ranges of encrypted networks, and the links that their packets may come or go by.
fn encrypted(fabric: &Fabric) -> [Set; 2] {
    let networks = || fabric.networks.values().filter(|network| network.encrypted);
    let subnets: Vec<Ipv4Net> = networks().map(|network| network.subnet.trunc()).collect();
    let ranges = Ipv4Net::aggregate(&subnets).into_iter();
    let bridges = networks().filter_map(|network| network.bridge.as_deref());
    let links = bridges.chain([ENCRYPTED_LINK, "lo"]);

    [
        set(
            ENCRYPTED,
            &[Type::Range],
            ranges.map(|range| vec![Datum::Range(IpNet::V4(range))]),
        ),
        set(
            ENCRYPTED_LINKS,
            &[Type::Link],
            links.map(|name| vec![Datum::Link(name.to_owned())]),
        ),
    ]
}

/// Returns the maps that give the frames of each other host a zone and a mark.
fn peers(fabric: &Fabric) -> Vec<Set> {
    let by_sender = |value: fn(Transport, u32) -> Datum| {
        let of = |transport: Transport| {
            let peers = plan::peers(fabric, transport).into_iter();
            peers.map(move |(number, peer)| Element {
                key: vec![Datum::Ethernet(transport.mac_of(peer.address))],
                value: vec![value(transport, number)],
            })
        };
        transports(fabric).flat_map(of).collect()
    };
    vec![
        map(
            ZONES,
            &[Type::Ethernet],
            &[Type::Zone],
            by_sender(|_, number| Datum::Zone(zone(number))),
        ),
        map(
            MARKS,
            &[Type::Ethernet],
            &[Type::Mark],
            by_sender(|transport, number| Datum::Mark(return_mark(transport, number))),
        ),
    ]
}

/// The conntrack zone for a host's packets. Starts at 1; 0 is the default zone.
fn zone(host: u32) -> u16 {
    (host.saturating_sub(1) % u32::from(u16::MAX)) as u16 + 1
}

/// Ports that only the host itself can reach.
fn private_ports(fabric: &Fabric) -> impl Iterator<Item = Vec<Datum>> {
    let ports = fabric.services.values().flat_map(|service| &service.ports);
    let private = ports.filter(|port| port.private && port.answers(IpVersion::V4));
    private.map(|port| vec![Datum::Protocol(port.protocol), Datum::Port(port.published)])
}

/// Ports that only IPv6 clients can reach. The table for IPv4 balances them all the same, for the
/// clients that this host forwards.
fn ipv6_ports(fabric: &Fabric) -> BTreeSet<Vec<Datum>> {
    let answering = |version| -> BTreeSet<_> {
        fabric
            .services
            .values()
            .flat_map(|service| &service.ports)
            .filter(|port| port.answers(version))
            .map(|port| (port.protocol, port.published))
            .collect()
    };
    answering(IpVersion::V6)
        .difference(&answering(IpVersion::V4))
        .map(|(protocol, port)| vec![Datum::Protocol(*protocol), Datum::Port(*port)])
        .collect()
}

fn set(
    name: &'static str,
    key: &'static [Type],
    keys: impl IntoIterator<Item = Vec<Datum>>,
) -> Set {
    let elements = keys.into_iter().map(|key| Element { key, value: vec![] });
    map(name, key, &[], elements.collect())
}

fn map(
    name: &'static str,
    key: &'static [Type],
    value: &'static [Type],
    elements: BTreeSet<Element>,
) -> Set {
    Set {
        name,
        key,
        value,
        timeout: None,
        elements,
    }
}

fn set_with_timeout(name: &'static str, seconds: u32) -> Set {
    Set {
        timeout: Some(seconds),
        ..set(name, &[Type::Address, Type::Port], [])
    }
}

#[cfg(test)]
mod private_ports_tests {
    use super::*;

    #[test]
    fn a_private_port_is_refused_to_whoever_comes_by_a_wire() {
        let mut fabric = samples::three_hosts();
        let text = of(&fabric, &BTreeSet::new()).to_string();
        assert!(!text.contains(PRIVATE_PORTS), "{text}");
        let mut services = fabric.services.values_mut();
        let web = services.find(|service| !service.backends.is_empty());
        let web = web.expect("a service that is served");
        web.ports = BTreeSet::from([crate::PublishedPort {
            private: true,
            ..samples::tcp(8080, 80)
        }]);
        let text = of(&fabric, &BTreeSet::new()).to_string();
        let rule = r#"iifname != "lo" fib daddr type local meta l4proto . th dport @private_ports jump refuse"#;
        assert!(text.contains(rule), "{text}");
        let (_, set) = text.split_once("set private_ports").expect("the set");
        assert!(set.contains("tcp . 8080"), "{set}");
    }
}
