//! The kernel entries that route packets to other hosts over the VXLAN links. Pure.
//!
//! | entry | how many | what for |
//! |---|---|---|
//! | frames to a host's Ethernet address go to its underlay address | one per host and transport | the VXLAN link; for a host on a public path, by the tunnel |
//! | a host's underlay address, on the VXLAN link, has that Ethernet address | one per host and transport | no ARP |
//! | slice via the host's underlay address | one per slice of another host | the way to its endpoints |
//! | everything via the host, in a table of its own; a rule that sends packets with its mark there | one per host and transport | answers go back by the host and the transport that the request came by |
//! | unmarked packets skip the rules of all hosts | one | they cost nothing |

use std::collections::{BTreeMap, BTreeSet};

use ipnet::{IpNet, Ipv4Net};
use network::find_overlap;
use network::netlink::{Action, MAIN_TABLE, Neighbour, OnlinkRoute, Request, Rule};
use network::transport::Transport;

use crate::model::{Fabric, Host};

/// The upper bits of the mark of packets that must return through a host. The next bit selects
/// encryption, and the rest is the host's number. The mark is also the number of that host's
/// routing table.
pub(crate) const RETURN_MARK: u32 = 0x6d00_0000;
/// The bits that tell such a mark from others.
pub(crate) const RETURN_MASK: u32 = 0xffe0_0000;
/// The bit that says which transport.
const ENCRYPTED: u32 = 0x0010_0000;
/// The bits that tell the marks of one transport from others.
pub(crate) const TRANSPORT_MASK: u32 = RETURN_MASK | ENCRYPTED;

// Priorities of rules: before every table but that of the host's own addresses, before VRFs (1000)
// and what VPNs add (5200 and above).
const SKIP_UNMARKED: u32 = 900;
const BY_MARK: u32 = 901;
const SKIPPED_TO: u32 = 902;

/// One entry in a table of the kernel's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Entry {
    /// A neighbour on a VXLAN link.
    Neighbour(Transport, Neighbour),
    /// A forwarding entry of the plain VXLAN link whose frames leave by the tunnel.
    Tunnelled(Neighbour),
    /// A route by a VXLAN link.
    Route(Transport, OnlinkRoute),
    /// A rule.
    Rule(Rule),
}

/// The indexes of the links.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LinkIndexes {
    /// The index of the plain VXLAN link.
    pub(crate) plain: u32,
    /// The indexes of the encrypted VXLAN link, and of the tunnel that its frames leave by.
    pub(crate) encrypted: Option<(u32, u32)>,
}

impl LinkIndexes {
    /// A transport's VXLAN link, and the link that its frames must leave by.
    fn of(&self, transport: Transport) -> Option<(u32, Option<u32>)> {
        match transport {
            Transport::Plain => Some((self.plain, None)),
            Transport::Encrypted => self.encrypted.map(|(link, over)| (link, Some(over))),
        }
    }
}

/// The mark of packets that are to go back by the host of this number, and the number of its
/// routing table.
pub(crate) fn return_mark(transport: Transport, host: u32) -> u32 {
    return_marks(transport) | host & !TRANSPORT_MASK
}

/// What the marks of one transport have in the bits of [`TRANSPORT_MASK`].
pub(crate) fn return_marks(transport: Transport) -> u32 {
    match transport {
        Transport::Plain => RETURN_MARK,
        Transport::Encrypted => RETURN_MARK | ENCRYPTED,
    }
}

/// Returns the other hosts that a transport reaches. The encrypted one only reaches those whose key
/// is known.
pub(crate) fn peers(fabric: &Fabric, transport: Transport) -> BTreeMap<u32, &Host> {
    let peers = fabric.peers.iter().filter(|(number, peer)| {
        let is_other = **number != fabric.own.number && peer.address != fabric.own.address;
        is_other && (transport == Transport::Plain || peer.key.is_some())
    });
    peers.map(|(number, peer)| (*number, peer)).collect()
}

/// The entries that a fabric needs for these transports, without the routes of some networks.
pub(crate) fn entries(
    fabric: &Fabric,
    transports: &[Transport],
    without: &BTreeSet<&str>,
) -> BTreeSet<Entry> {
    let mut entries = BTreeSet::new();
    for transport in transports {
        entries.extend(entries_of(fabric, *transport, without));
    }
    let is_rule = |entry: &Entry| matches!(entry, Entry::Rule(_));
    if entries.iter().any(is_rule) {
        let unmarked = Rule {
            invert: true,
            ..rule(
                SKIP_UNMARKED,
                Some((RETURN_MARK, RETURN_MASK)),
                Action::Goto(SKIPPED_TO),
            )
        };
        entries.extend([
            Entry::Rule(unmarked),
            Entry::Rule(rule(SKIPPED_TO, None, Action::Nop)),
        ]);
    }
    entries
}

fn entries_of(fabric: &Fabric, transport: Transport, without: &BTreeSet<&str>) -> BTreeSet<Entry> {
    let peers = peers(fabric, transport);
    let mut entries = BTreeSet::new();
    for (number, peer) in &peers {
        let mac = transport.mac_of(peer.address);
        let mark = return_mark(transport, *number);
        let forwarding = Neighbour::Fdb(mac, peer.address);
        entries.extend([
            if transport == Transport::Plain && peer.tunnelled {
                Entry::Tunnelled(forwarding)
            } else {
                Entry::Neighbour(transport, forwarding)
            },
            Entry::Neighbour(transport, Neighbour::Arp(peer.address.into(), mac)),
            Entry::Route(transport, OnlinkRoute::default_by(peer.address, mark)),
            Entry::Rule(rule(BY_MARK, Some((mark, u32::MAX)), Action::Lookup(mark))),
        ]);
    }
    let networks = fabric.networks.iter().filter(|(id, network)| {
        Transport::of(network.encrypted) == transport && !without.contains(id.as_str())
    });
    for (_, network) in networks {
        for (slice, host) in &network.slices {
            if let Some(peer) = peers.get(host) {
                let route = OnlinkRoute {
                    destination: slice.trunc().into(),
                    gateway: peer.address.into(),
                    table: MAIN_TABLE,
                };
                entries.insert(Entry::Route(transport, route));
            }
        }
    }
    entries
}

fn rule(priority: u32, mark: Option<(u32, u32)>, action: Action) -> Rule {
    Rule {
        ipv6: false,
        priority,
        source: None,
        mark,
        invert: false,
        action,
    }
}

/// The requests that turn the entries that were found into those that are wanted. Additions come
/// before removals: a route that changes its next hop is never missing.
pub(crate) fn changes(
    wanted: &BTreeSet<Entry>,
    found: &BTreeSet<Entry>,
    links: LinkIndexes,
) -> Vec<Request> {
    let put = wanted.difference(found).filter_map(|entry| match entry {
        Entry::Neighbour(transport, neighbour) => {
            let (link, over) = links.of(*transport)?;
            Some(neighbour.put(link, over))
        }
        // Without the tunnel, frames to that host go nowhere.
        Entry::Tunnelled(neighbour) => Some(neighbour.put(links.plain, Some(links.encrypted?.1))),
        Entry::Route(transport, route) => Some(route.put(links.of(*transport)?.0)),
        Entry::Rule(rule) => Some(rule.put()),
    });
    // In the reverse order: nothing is used any more when it is deleted.
    let gone: Vec<&Entry> = found.difference(wanted).collect();
    let deleted = gone.into_iter().rev().filter_map(|entry| match entry {
        Entry::Neighbour(transport, neighbour) => {
            let (link, over) = links.of(*transport)?;
            Some(neighbour.delete(link, over))
        }
        Entry::Tunnelled(neighbour) => {
            Some(neighbour.delete(links.plain, Some(links.encrypted?.1)))
        }
        Entry::Route(transport, route) => Some(route.delete(links.of(*transport)?.0)),
        Entry::Rule(rule) => Some(rule.delete()),
    });
    put.chain(deleted).collect()
}

/// The slices of each network from which a host gives out addresses.
pub(crate) fn slices(fabric: &Fabric, host: u32) -> BTreeMap<String, Vec<Ipv4Net>> {
    let networks = fabric.networks.iter();
    networks
        .map(|(id, network)| {
            let own = network
                .slices
                .iter()
                .filter(|(slice, of)| **of == host && slice.prefix_len() < slice.max_prefix_len());
            (id.clone(), own.map(|(slice, _)| slice.trunc()).collect())
        })
        .collect()
}

/// The networks whose range this host uses for something else: their IDs, each with a sentence for
/// people. Networks that have endpoints `here` were checked when those came.
pub(crate) fn overlaps(
    fabric: &Fabric,
    here: &BTreeSet<String>,
    used: &[(IpNet, String)],
) -> Vec<(String, String)> {
    let elsewhere = fabric.networks.iter().filter(|(id, _)| !here.contains(*id));
    let overlap = elsewhere.filter_map(|(id, network)| {
        let (range, other, owner) = find_overlap(network.subnet, network.ipv6, used)?;
        let reason = format!(
            "range {range} of the cluster's network {id} overlaps {other} of {owner}: its endpoints on other hosts can't be reached \
             from here; create the network again with another --subnet"
        );
        Some((id.clone(), reason))
    });
    overlap.collect()
}
