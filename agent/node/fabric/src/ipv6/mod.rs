//! IPv6 on networks that hosts share mirrors IPv4. On a network that has IPv6, each IPv4 address
//! has an IPv6 address that ends in the same 32 bits, after the network's prefix. So slices,
//! virtual addresses, routes and tables of IPv6 follow from those of IPv4, and need no messages.
//! Pure.
//!
//! Hosts carry each other's packets over IPv4 only. To be next hops, and sources of what they send
//! themselves, they have such IPv6 addresses too, with a prefix that is the same in every cluster.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use network::embed_ipv4;
use network::netlink::{Neighbour, OnlinkRoute, Rule};
use network::nft::clause::Clause;
use network::nft::table::{Chain, Datum, Element, LOOPBACK, Set, Table};
use network::nft::wire::Family;

use crate::links::plan::Entry;
use crate::model::{Fabric, IpVersion, PublishedPort};

/// The prefix of host addresses: a private range that spells "mini".
const HOSTS: Ipv6Addr = Ipv6Addr::new(0xfd6d, 0x696e, 0x6900, 0, 0, 0, 0, 0);
/// Bits of a prefix.
const PREFIX: u8 = 96;

/// The address of a host on the links to other hosts.
pub(crate) fn of_host(address: Ipv4Addr) -> Ipv6Addr {
    embed_ipv4(HOSTS, address)
}

/// The part of a fabric that has IPv6; none when nothing has.
pub(crate) fn part(fabric: &Fabric) -> Option<Fabric> {
    if !fabric.has_ipv6() {
        return None;
    }

    let mut part = fabric.clone();
    part.networks.retain(|_, network| network.ipv6.is_some());
    for service in part.services.values_mut() {
        let networks = &part.networks;
        service.vips.retain(|id, _| networks.contains_key(id));
        if !networks.contains_key(&service.published_by) {
            service.ports.clear();
        }
        // The table of this part is built like that for IPv4, which must see no difference.
        service.ports = service
            .ports
            .iter()
            .filter(|port| port.answers(IpVersion::V6))
            .map(|port| PublishedPort {
                only: None,
                ..*port
            })
            .collect();

        for backend in service
            .backends
            .values_mut()
            .chain(service.starting.values_mut())
            .chain(service.standby.backends.values_mut())
            .chain(service.standby.starting.values_mut())
        {
            let ipv6 = &backend.ipv6;
            let has_ipv6 = |id: &String| networks.contains_key(id) && ipv6.contains(id);
            backend.addresses.retain(|id, _| has_ipv6(id));
        }
    }
    Some(part)
}

/// A fabric of a host that has no IPv6.
pub(crate) fn without(mut fabric: Fabric) -> Fabric {
    for network in fabric.networks.values_mut() {
        network.ipv6 = None;
    }
    fabric
}

/// Translates IPv4 to IPv6.
pub(crate) struct Mirror {
    networks: Vec<(Ipv4Net, Ipv6Addr)>,
}

impl Mirror {
    /// Creates the mirror for the networks of a fabric.
    pub(crate) fn of(fabric: &Fabric) -> Mirror {
        let networks = fabric.networks.values();
        Mirror {
            networks: networks
                .filter_map(|network| Some((network.subnet.trunc(), network.ipv6?)))
                .collect(),
        }
    }

    /// An address of a network, or of a host.
    fn address(&self, address: IpAddr) -> IpAddr {
        let IpAddr::V4(address) = address else {
            return address;
        };
        let mut networks = self.networks.iter();
        let network = networks.find(|(subnet, _)| subnet.contains(&address));
        embed_ipv4(network.map_or(HOSTS, |(_, prefix)| *prefix), address).into()
    }

    /// The range of a network, a part of one, or the address of a host.
    fn range(&self, range: IpNet) -> IpNet {
        match range {
            LOOPBACK => Ipv6Net::from(Ipv6Addr::LOCALHOST).into(),
            IpNet::V4(range) if range.prefix_len() == 0 => Ipv6Net::default().into(),
            IpNet::V4(range) => {
                let first = self.address(range.network().into());
                // Can't fail: 96 bits plus at most 32.
                IpNet::new(first, PREFIX + range.prefix_len()).unwrap_or(first.into())
            }
            IpNet::V6(_) => range,
        }
    }

    /// A range that may consist of the ranges of several networks.
    fn ranges(&self, range: IpNet) -> Vec<IpNet> {
        let networks = self.networks.iter();
        let within = networks.filter(|(subnet, _)| range.contains(&IpNet::V4(*subnet)));
        within
            .map(|(subnet, _)| self.range(IpNet::V4(*subnet)))
            .collect()
    }

    /// The IPv6 mirror of a table.
    pub(crate) fn table(&self, table: Table) -> Table {
        let sets = table.sets.into_iter().map(|set| Set {
            elements: set
                .elements
                .iter()
                .flat_map(|element| self.element(element))
                .collect(),
            ..set
        });
        let chains = table.chains.into_iter().map(|chain| {
            let rules = chain.rules.into_iter();
            let rule =
                |rule: Vec<Clause>| rule.into_iter().map(|clause| self.clause(clause)).collect();
            Chain {
                rules: rules.map(rule).collect(),
                ..chain
            }
        });

        Table {
            family: Family::Ip6,
            name: table.name,
            sets: sets.collect(),
            chains: chains.collect(),
        }
    }

    fn element(&self, element: &Element) -> Vec<Element> {
        if let [Datum::Range(range)] = element.key.as_slice() {
            let ranges = self.ranges(*range).into_iter();
            let alone = |range| Element {
                key: vec![Datum::Range(range)],
                value: element.value.clone(),
            };
            return ranges.map(alone).collect();
        }

        let datum = |datum: &Datum| match datum {
            Datum::Address(address) => Datum::Address(self.address(*address)),
            other => other.clone(),
        };
        vec![Element {
            key: element.key.iter().map(datum).collect(),
            value: element.value.iter().map(datum).collect(),
        }]
    }

    fn clause(&self, clause: Clause) -> Clause {
        match clause {
            Clause::Source(range) => Clause::Source(self.range(range)),
            Clause::SourceNot(range) => Clause::SourceNot(self.range(range)),
            Clause::Destination(range) => Clause::Destination(self.range(range)),
            Clause::DestinationNot(range) => Clause::DestinationNot(self.range(range)),
            other => other,
        }
    }

    /// The entries for the links to other hosts. Forwarding entries are for both families, and have
    /// no mirror.
    pub(crate) fn entries(&self, entries: &BTreeSet<Entry>) -> BTreeSet<Entry> {
        let mirrored = entries.iter().filter_map(|entry| match *entry {
            Entry::Neighbour(_, Neighbour::Fdb(..)) | Entry::Tunnelled(_) => None,
            Entry::Neighbour(transport, Neighbour::Arp(address, mac)) => {
                let mirrored = Neighbour::Arp(self.address(address), mac);
                Some(Entry::Neighbour(transport, mirrored))
            }
            Entry::Route(transport, route) => Some(Entry::Route(
                transport,
                OnlinkRoute {
                    destination: self.range(route.destination),
                    gateway: self.address(route.gateway),
                    ..route
                },
            )),
            Entry::Rule(rule) => Some(Entry::Rule(Rule { ipv6: true, ..rule })),
        });
        mirrored.collect()
    }
}

#[cfg(test)]
mod tests;
