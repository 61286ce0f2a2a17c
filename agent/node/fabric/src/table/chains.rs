//! The table's rules.

use std::net::IpAddr;

use network::nft::clause::{Clause, Is};
use network::nft::table::{Chain, Hook, HookPoint, LOOPBACK};

use super::balance::Balance;
use super::chain_names::{from, port, standby_vip, to, vip};
use super::shield::{pass_refusals_to_members, shield, shield_reset, shield_successors};
use super::*;

pub(super) fn of(fabric: &Fabric, balance: &Balance) -> Vec<Chain> {
    let mut chains = vec![
        assign_zones(),
        guard(fabric),
        arrive(fabric),
        send(),
        refuse(),
    ];
    chains.extend(balancing(fabric));
    chains.extend([
        shield(),
        input(),
        forward(fabric),
        leave(fabric),
        postrouting(),
    ]);
    chains.push(visitors::chain());
    for (bridge, network) in local_networks(fabric) {
        chains.push(sources(bridge, network, fabric.own.number));
        chains.push(destinations(bridge, network));
    }
    // Create spare chains: adding a chain costs much more than changing an element.
    for of in 1..=balance.most().max(1).next_multiple_of(CHAIN_BATCH) {
        chains.push(choose_one_of(vip(of), of, |of| {
            Clause::ToOneOfAddress(of, BACKENDS)
        }));
        chains.push(choose_one_of(port(of), of, |of| {
            Clause::ToOneOfPort(of, TARGETS)
        }));
        if fabric.has_sides() {
            chains.push(choose_one_of(standby_vip(of), of, |of| {
                Clause::ToOneOfAddress(of, STANDBY_BACKENDS)
            }));
        }
    }
    chains
}

/// Chains that pick a backend are created in multiples of this.
const CHAIN_BATCH: usize = 16;

/// Connection tracking runs at -200, DNAT at -100.
const RAW: i32 = -300;
const MANGLE: i32 = -150;
/// After the host's own published ports.
const BALANCE: i32 = -99;
const FILTER: i32 = 0;
const SOURCE_NAT: i32 = 100;

/// The traffic class of packets that enter a VXLAN link. The packet that the kernel wraps around
/// one inherits it, and a socket can't choose it without privileges. A mark would do the same, but
/// VXLAN doesn't use its cached route for marked packets.
const ENCAPSULATED: u16 = 0x6d69;

fn base_chain(
    name: &'static str,
    kind: &'static str,
    point: HookPoint,
    priority: i32,
    rules: Vec<Vec<Clause>>,
) -> Chain {
    Chain {
        name: name.into(),
        hook: Some(Hook {
            kind,
            point,
            priority,
        }),
        rules,
    }
}

pub(super) fn regular_chain(name: impl Into<Cow<'static, str>>, rules: Vec<Vec<Clause>>) -> Chain {
    Chain {
        name: name.into(),
        hook: None,
        rules,
    }
}

fn not_by_loopback() -> Clause {
    Clause::InLink(Is::Other, "lo".to_owned())
}

pub(super) fn from_hosts(transport: Transport) -> Clause {
    Clause::InLink(Is::Same, transport.link().to_owned())
}

fn guard(fabric: &Fabric) -> Chain {
    let mut rules = vec![
        vec![
            Clause::Destination(LOOPBACK),
            not_by_loopback(),
            Clause::Drop,
        ],
        vec![Clause::Source(LOOPBACK), not_by_loopback(), Clause::Drop],
    ];
    if fabric.tunnels_plain() {
        let [port, id] = our_vxlan();
        rules.push(vec![by_tunnel(), port, id, Clause::Untrack, Clause::Accept]);
    }
    if fabric.encrypts() {
        rules.extend(encrypted_only());
    }
    rules.extend(
        transports(fabric).map(|transport| vec![from_hosts(transport), Clause::Jump(FROM_HOSTS)]),
    );
    base_chain(GUARD, "filter", HookPoint::Prerouting, RAW, rules)
}

/// Returns the chain that gives packets the zone of their sender, and drops the rest. Only hosts of
/// the fabric may forward packets here.
fn assign_zones() -> Chain {
    let rules = vec![
        vec![Clause::ZoneOfSender(ZONES), Clause::Accept],
        vec![Clause::Drop],
    ];
    regular_chain(FROM_HOSTS, rules)
}

/// Tunnel packets to this address are tracked after decapsulation.
pub(super) fn untrack_incoming(own: Ipv4Addr) -> Vec<Clause> {
    let [port, id] = our_vxlan();
    vec![
        Clause::Destination(IpAddr::V4(own).into()),
        port,
        id,
        Clause::InLink(Is::Other, OUR_LINKS.to_owned()),
        Clause::Untrack,
        Clause::Accept,
    ]
}

/// Returns the rules that drop VXLAN packets from outside. Only hosts may send our VXLAN packets,
/// whatever the firewall allows: any other sender could enter every unencrypted network. The kernel
/// decapsulates packets to any local address, broadcasts too, so all are covered. Other VXLAN, such
/// as Docker Swarm's, passes unless an endpoint sends it.
pub(super) fn drop_external_vxlan(fabric: &Fabric) -> Vec<Vec<Clause>> {
    let [port, id] = our_vxlan();
    let mut rules = Vec::new();
    if fabric.tunnels_plain() {
        // The tunnel has checked the sender.
        rules.push(vec![by_tunnel(), port.clone(), Clause::Accept]);
        let forged = Clause::SourceIn(TUNNELLED);
        rules.push(vec![port.clone(), id.clone(), forged, Clause::Drop]);
    }
    rules.extend([
        vec![port.clone(), from_an_endpoint(), Clause::Drop],
        vec![port, id, Clause::SourceNotIn(HOSTS), Clause::Drop],
    ]);
    if fabric.encrypts() {
        rules.push(vec![
            Clause::UdpTo(INNER_PORT),
            Clause::InLink(Is::Other, TUNNEL_LINK.to_owned()),
            Clause::Drop,
        ]);
    }
    rules
}

/// Forwarded packets may get this host's source. So no endpoint sends VXLAN to the outside, and
/// nobody else behind this host, such as a container of Docker, sends it to other hosts. The
/// identifier doesn't count, because a packet may be split into several datagrams later.
pub(super) fn drop_forwarded_vxlan() -> [Vec<Clause>; 2] {
    let [port, _] = our_vxlan();
    let to_hosts = vec![
        port.clone(),
        Clause::DestinationIn(HOSTS),
        Clause::SourceNotIn(HOSTS),
        Clause::Drop,
    ];
    let outside = Clause::OutLink(Is::Other, OUR_LINKS.to_owned());
    [
        to_hosts,
        vec![port, from_an_endpoint(), outside, Clause::Drop],
    ]
}

fn from_an_endpoint() -> Clause {
    Clause::InLink(Is::Same, OUR_LINKS.to_owned())
}

/// Returns the chain that lets only the kernel send VXLAN packets, or anything into the tunnel.
/// They were tracked before encapsulation. Root may send other datagrams to the port, as the probes
/// of paths do.
pub(super) fn carry(fabric: &Fabric) -> Chain {
    let from_here = Clause::Source(IpAddr::V4(fabric.own.address).into());
    let [port, id] = our_vxlan();
    let mut rules = vec![
        vec![from_here, port.clone(), id.clone(), Clause::Untrack],
        vec![Clause::Class(ENCAPSULATED), Clause::Accept],
        vec![port.clone(), id, Clause::Drop],
        vec![port, Clause::NotFromRoot, Clause::Drop],
    ];
    if fabric.encrypts() {
        rules.push(vec![
            Clause::OutLink(Is::Same, TUNNEL_LINK.to_owned()),
            Clause::Drop,
        ]);
    }
    base_chain("carry", "filter", HookPoint::Output, RAW, rules)
}

fn by_tunnel() -> Clause {
    Clause::InLink(Is::Same, TUNNEL_LINK.to_owned())
}

fn our_vxlan() -> [Clause; 2] {
    [
        Clause::UdpTo(Transport::Plain.port()),
        Clause::Vxlan(Transport::Plain.vni()),
    ]
}

/// Packets of encrypted networks and of their link must arrive encrypted; no others may.
fn encrypted_only() -> Vec<Vec<Clause>> {
    let otherwise = Clause::InLinkNotIn(ENCRYPTED_LINKS);
    vec![
        vec![by_tunnel(), Clause::UdpTo(INNER_PORT), Clause::Accept],
        vec![by_tunnel(), Clause::Drop],
        vec![otherwise.clone(), Clause::SourceIn(ENCRYPTED), Clause::Drop],
        vec![otherwise, Clause::DestinationIn(ENCRYPTED), Clause::Drop],
    ]
}

fn arrive(fabric: &Fabric) -> Chain {
    let mut rules = vec![
        vec![Clause::FollowInLink(SOURCES)],
        vec![Clause::Established, Clause::Accept],
        vec![Clause::Untracked, Clause::Accept],
        drop_to_departed(),
    ];
    let marked = |transport| vec![from_hosts(transport), Clause::FlowMarkOfSender(MARKS)];
    rules.extend(transports(fabric).map(marked));
    rules.push(vec![Clause::FollowInLink(DESTINATIONS)]);
    if fabric.has_sides() {
        // The state of the current side says nothing about these calls.
        rules.push(standby_call(Clause::Accept));
    }
    let by_bridge = vec![
        Clause::InLinkIn(BRIDGES),
        Clause::DestinationIn(REFUSED_VIPS),
    ];
    rules.push(refused(by_bridge));
    base_chain(ARRIVE, "filter", HookPoint::Prerouting, MANGLE, rules)
}

fn standby_call(action: Clause) -> Vec<Clause> {
    vec![
        Clause::InLinkIn(BRIDGES),
        Clause::SourceAndDestinationIn(STANDBY_CALLS),
        action,
    ]
}

fn send() -> Chain {
    let rules = vec![
        vec![Clause::Established, Clause::Accept],
        vec![Clause::Untracked, Clause::Accept],
        refused(vec![Clause::DestinationIn(REFUSED_VIPS)]),
    ];
    base_chain("send", "filter", HookPoint::Output, MANGLE, rules)
}

fn refused(mut rule: Vec<Clause>) -> Vec<Clause> {
    rule.push(Clause::Jump("refuse"));
    rule
}

fn refuse() -> Chain {
    let rules = vec![
        vec![Clause::Tcp, Clause::RejectByReset],
        vec![Clause::RejectPort],
    ];
    regular_chain("refuse", rules)
}

/// A port without backends is refused here, and not earlier, so that a port that Docker publishes
/// too keeps working. So is a private port, since port 53 of a gateway belongs to the resolver.
fn balancing(fabric: &Fabric) -> [Chain; 2] {
    let unserved = refused(vec![
        Clause::DestinationLocal,
        Clause::PortIn(REFUSED_PORTS),
    ]);
    let published = vec![Clause::DestinationLocal, Clause::FollowPort(PORTS)];
    let mut arriving = vec![
        vec![Clause::InLinkIn(BRIDGES), Clause::FollowDestination(VIPS)],
        unserved.clone(),
    ];
    if private_ports(fabric).next().is_some() {
        arriving.push(refused(vec![
            not_by_loopback(),
            Clause::DestinationLocal,
            Clause::PortIn(PRIVATE_PORTS),
        ]));
    }
    arriving.push(published.clone());
    let mut sent = vec![vec![Clause::FollowDestination(VIPS)], unserved, published];
    if !ipv6_ports(fabric).is_empty() {
        let by_ipv4 = vec![
            Clause::PortIn(IPV6_PORTS),
            Clause::DestinationNot(network::FORWARDING_TARGETS.into()),
            Clause::Accept,
        ];
        // The virtual addresses come first, because they answer on every port.
        arriving.insert(1, by_ipv4.clone());
        sent.insert(1, by_ipv4);
    }
    if fabric.has_sides() {
        let to_standby = standby_call(Clause::FollowDestination(STANDBY_VIPS));
        arriving.splice(0..0, [to_standby, standby_call(Clause::Drop)]);
    }
    [
        base_chain("balance", "nat", HookPoint::Prerouting, BALANCE, arriving),
        base_chain("balance-local", "nat", HookPoint::Output, BALANCE, sent),
    ]
}

/// During a change, a packet may still use the old backend count. It then falls back to the first
/// backend.
fn choose_one_of(name: String, of: usize, to_one_of: fn(u32) -> Clause) -> Chain {
    let mut rules = vec![vec![to_one_of(of as u32)]];
    if of > 1 {
        rules.push(vec![to_one_of(1)]);
    }
    regular_chain(name, rules)
}

/// Drop, without a reject or ARP: the client's retry gets another backend.
fn drop_to_departed() -> Vec<Clause> {
    vec![Clause::New, Clause::DestinationIn(DEPARTED), Clause::Drop]
}

fn input() -> Chain {
    let rules = vec![shield_reset()];
    base_chain(INPUT, "filter", HookPoint::Input, FILTER, rules)
}

fn forward(fabric: &Fabric) -> Chain {
    let mut rules = vec![
        shield_reset(),
        vec![Clause::Established, Clause::Accept],
        // An untrackable packet would leave with an unroutable source.
        vec![Clause::InLinkIn(LINKS), Clause::Untrackable, Clause::Drop],
        // A client of a published port can't claim to be an endpoint.
        vec![
            Clause::InLinkNotIn(LINKS),
            Clause::OutLinkIn(LINKS),
            Clause::SourceIn(SUBNETS),
            Clause::Drop,
        ],
    ];
    rules.splice(
        0..0,
        pass_refusals_to_members(fabric).chain(shield_successors(fabric)),
    );
    for (bridge, network) in local_networks(fabric).filter(|(_, network)| network.internal) {
        rules.extend([
            vec![
                Clause::InLink(Is::Same, bridge.to_owned()),
                Clause::DestinationNot(network.subnet.into()),
                Clause::Drop,
            ],
            vec![
                Clause::OutLink(Is::Same, bridge.to_owned()),
                Clause::SourceNot(network.subnet.into()),
                Clause::Drop,
            ],
        ]);
    }
    rules.extend(visitors::jumps(fabric));
    rules.extend([
        vec![Clause::LinksIn(INSIDE), Clause::Accept],
        vec![
            Clause::OutLinkIn(LINKS),
            Clause::Translated(false),
            Clause::Drop,
        ],
    ]);
    let untranslated = |transport| {
        vec![
            from_hosts(transport),
            Clause::Translated(false),
            Clause::Drop,
        ]
    };
    rules.extend(transports(fabric).map(untranslated));
    rules.extend([
        // An address that no host has a slice for must not be looked for outside.
        vec![
            Clause::OutLinkNotIn(LINKS),
            Clause::DestinationIn(SUBNETS),
            Clause::Drop,
        ],
    ]);
    base_chain(FORWARD, "filter", HookPoint::Forward, FILTER, rules)
}

fn leave(fabric: &Fabric) -> Chain {
    let mut rules = vec![
        drop_to_departed(),
        vec![Clause::OutLinkKind("vxlan"), Clause::SetClass(ENCAPSULATED)],
    ];
    if fabric.encrypts() {
        rules.extend(drop_unencrypted(fabric.own.address));
    }
    let returned = Clause::Mark {
        mask: RETURN_MASK,
        value: RETURN_MARK,
    };
    rules.push(vec![returned, Clause::Unmark]);
    base_chain("leave", "filter", HookPoint::Postrouting, MANGLE, rules)
}

/// Returns the rules that keep encrypted traffic off other links. Without the tunnel, its packets
/// would take the ordinary route.
fn drop_unencrypted(own: Ipv4Addr) -> Vec<Vec<Clause>> {
    let not_by = |link: &str| Clause::OutLink(Is::Other, link.to_owned());
    vec![
        vec![
            Clause::DestinationIn(ENCRYPTED),
            Clause::OutLinkNotIn(ENCRYPTED_LINKS),
            Clause::Drop,
        ],
        // Replies to clients of another host.
        vec![
            Clause::Mark {
                mask: TRANSPORT_MASK,
                value: return_marks(Transport::Encrypted),
            },
            not_by(ENCRYPTED_LINK),
            Clause::Drop,
        ],
        vec![
            Clause::Source(IpAddr::V4(own).into()),
            Clause::UdpTo(INNER_PORT),
            not_by(TUNNEL_LINK),
            Clause::Drop,
        ],
    ]
}

fn postrouting() -> Chain {
    let rules = vec![
        vec![Clause::SourceAndDestinationIn(ITSELF), Clause::Masquerade],
        vec![
            Clause::Source(LOOPBACK),
            Clause::OutLinkIn(LINKS),
            Clause::Masquerade,
        ],
        vec![
            Clause::OutLinkNotIn(LINKS),
            Clause::OutLink(Is::Other, "lo".to_owned()),
            Clause::SourceIn(OUTGOING),
            Clause::Masquerade,
        ],
    ];
    base_chain(LAST, "nat", HookPoint::Postrouting, SOURCE_NAT, rules)
}

/// IPv6 only: allows neighbour discovery.
pub(super) fn neighbours() -> Vec<Clause> {
    vec![Clause::Untracked, Clause::Accept]
}

/// IPv6 only: the client may be the backend's own host, using an address that other hosts don't
/// know. It would deliver the reply locally instead of sending it back. This host's own
/// address is a private one, which the backend might trust.
pub(super) fn masquerade_forwarded(fabric: &Fabric) -> Vec<Vec<Clause>> {
    let mut rules = vec![vec![Clause::SourceIn(SUBNETS), Clause::Accept]];
    rules.extend(transports(fabric).map(|transport| {
        vec![
            Clause::OutLink(Is::Same, transport.link().to_owned()),
            Clause::Translated(true),
            Clause::FromAddress(network::EXTERNAL_IPV6.into()),
        ]
    }));
    rules
}

/// IPv6 only: firewalld drops a packet unless the route to its source, for its mark, leads back to
/// its link. So during that check, at priority 10, requests from other hosts have the mark of the
/// way back, and replies don't.
pub(super) fn around_reverse_path_filter(fabric: &Fabric) -> [Chain; 2] {
    let chain = |name, priority, links: Vec<Clause>| {
        let mask = RETURN_MASK;
        let value = RETURN_MARK;
        let mut rules = vec![vec![Clause::Mark { mask, value }, Clause::Unmark]];
        for link in links {
            rules.push(vec![
                link,
                Clause::FlowMark { mask, value },
                Clause::MarkOfFlow,
            ]);
        }
        base_chain(name, "filter", HookPoint::Prerouting, priority, rules)
    };
    let requests = transports(fabric).map(from_hosts).collect();
    [
        chain("mark-requests", -20, requests),
        chain("mark-replies", 20, vec![Clause::InLinkIn(BRIDGES)]),
    ]
}

fn sources(bridge: &str, network: &Overlay, own: u32) -> Chain {
    let returned = Clause::FlowMark {
        mask: RETURN_MASK,
        value: RETURN_MARK,
    };
    let mut rules = vec![vec![returned, Clause::MarkOfFlow]];
    let slices = network.slices.iter().filter(|(_, host)| **host == own);
    rules.extend(
        slices.map(|(slice, _)| vec![Clause::Source(slice.trunc().into()), Clause::Return]),
    );
    rules.push(vec![Clause::Drop]);
    regular_chain(from(bridge), rules)
}

fn destinations(bridge: &str, network: &Overlay) -> Chain {
    let others = if network.internal {
        vec![Clause::Drop]
    } else {
        vec![Clause::DestinationIn(SUBNETS), Clause::Drop]
    };
    let mut own = vec![Clause::Destination(network.subnet.into()), Clause::Return];
    if network.isolated {
        // Only the gateway, which answers DNS.
        own.insert(1, Clause::DestinationLocal);
    }
    regular_chain(to(bridge), vec![own, others])
}
