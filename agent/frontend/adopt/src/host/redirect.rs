//! Leads published ports to stand-ins, with an nftables table. It comes before Docker's rules and
//! before mini's, so the ports can change their owner behind it.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use network::nft::Nft;
use network::nft::clause::Clause;
use network::nft::table::{Chain, Datum, Element, Hook, HookPoint, Set, Table, Type};
use network::nft::wire::Family;
use spec::port::PortSpec;

use crate::error::Result;
use crate::ports::forget_udp_flows;

const TABLE: &str = "mini-adopt";

/// Says which address gets the connections to a published port.
pub(super) struct Target<'a> {
    pub(super) port: &'a PortSpec,
    pub(super) address: Ipv4Addr,
}

/// Sends new IPv4 connections for each port to a container's address.
pub(super) fn install(targets: &[Target<'_>]) -> Result<()> {
    let map = |name, key| Set {
        name,
        key,
        value: &[Type::Address, Type::Port],
        timeout: None,
        elements: BTreeSet::new(),
    };
    let mut of_one = map("ports", &[Type::Address, Type::Protocol, Type::Port]);
    let mut of_any = map("ports_any", &[Type::Protocol, Type::Port]);
    for target in targets {
        let port = target.port;
        let address = match port.host_ip {
            Some(IpAddr::V6(_)) => continue,
            address => address.filter(|address| !address.is_unspecified()),
        };
        let map = if address.is_some() {
            &mut of_one
        } else {
            &mut of_any
        };
        let protocol = match port.protocol {
            spec::port::Protocol::Tcp => network::Protocol::Tcp,
            spec::port::Protocol::Udp => network::Protocol::Udp,
            // The engine refuses to create such a container.
            spec::port::Protocol::Sctp => continue,
        };
        map.elements.extend(port.pairs().map(|(outer, inner)| {
            Element {
                key: address
                    .map(Datum::Address)
                    .into_iter()
                    .chain([Datum::Protocol(protocol), Datum::Port(outer)])
                    .collect(),
                value: vec![Datum::Address(target.address.into()), Datum::Port(inner)],
            }
        }));
    }
    let chains = [
        ("prerouting", HookPoint::Prerouting),
        ("output", HookPoint::Output),
    ]
    .map(|(name, point)| Chain {
        name: name.into(),
        hook: Some(Hook {
            kind: "nat",
            point,
            priority: -101,
        }),
        rules: vec![
            vec![
                Clause::DestinationLocal,
                Clause::ToAddressAndPortOf(of_one.name),
            ],
            vec![Clause::DestinationLocal, Clause::ToPortOf(of_any.name)],
        ],
    });
    let table = Table {
        family: Family::Ip,
        name: TABLE,
        sets: vec![of_one, of_any],
        chains: chains.into(),
    };
    Nft::open()?.replace(&table)?;
    forget_udp(targets.iter().map(|target| target.port))
}

/// Removes the table, if it exists.
pub(super) fn remove<'a>(ports: impl Iterator<Item = &'a PortSpec>) -> Result<()> {
    Nft::open()?.remove_table(Family::Ip, TABLE)?;
    forget_udp(ports)
}

fn forget_udp<'a>(ports: impl Iterator<Item = &'a PortSpec>) -> Result<()> {
    let udp = ports.filter(|port| port.protocol == spec::port::Protocol::Udp);
    forget_udp_flows(
        &udp.flat_map(|port| port.pairs())
            .map(|(outer, _inner)| outer)
            .collect(),
    )
}
