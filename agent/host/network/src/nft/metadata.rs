//! Keeps endpoints from the metadata services of clouds, which hand out the host's credentials.
//!
//! An endpoint is allowed by its address, and only for TCP. A neighbour can forge that address, but
//! gets no replies: see [`isolation::pin_alone`](crate::isolation::pin_alone).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::clause::{Clause, Is};
use super::table::{Chain, Datum, Element, Hook, HookPoint, Set, Table, Type};
use super::wire::Family;
use crate::model::{Driver, Endpoint, Network};
use crate::names::OUR_LINKS;

/// The set of the services' addresses.
const SERVICES: &str = "metadata";
const ALLOWED: &str = "metadata_allowed";
const JUDGE: &str = "to-metadata";

/// The address that most clouds use.
const USUAL: IpAddr = IpAddr::V4(Ipv4Addr::new(169, 254, 169, 254));
const ADDRESSES: [IpAddr; 14] = [
    USUAL,
    // AWS: instances, ECS and EKS.
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V4(Ipv4Addr::new(169, 254, 170, 2)),
    IpAddr::V4(Ipv4Addr::new(169, 254, 170, 23)),
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x23)),
    // Akamai.
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xa9fe, 0xa9fe, 0, 0, 0, 0, 1)),
    // Alibaba.
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)),
    // Azure.
    IpAddr::V4(Ipv4Addr::new(168, 63, 129, 16)),
    // Google.
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254)),
    // Oracle.
    IpAddr::V4(Ipv4Addr::new(192, 0, 0, 192)),
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xc1, 0, 0, 0, 0, 0xa9fe, 0xa9fe)),
    // Scaleway.
    IpAddr::V4(Ipv4Addr::new(169, 254, 42, 42)),
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0x42, 0, 0, 0, 0, 0, 0x42)),
    // Tencent.
    IpAddr::V4(Ipv4Addr::new(169, 254, 0, 23)),
];

const DNS_PORT: u16 = 53;
const NTP_PORT: u16 = 123;

/// Adds the sets and chains to a table.
pub(super) fn add_to(table: &mut Table, networks: &[Network], endpoints: &[Endpoint]) {
    let family = table.family;
    let allowed = endpoints.iter().filter(|endpoint| endpoint.cloud_metadata);
    table.sets.extend([
        set(SERVICES, family, ADDRESSES.into_iter()),
        set(ALLOWED, family, allowed.flat_map(Endpoint::addresses)),
    ]);

    let from = |link: &str| Clause::InLink(Is::Same, link.to_owned());
    let mut rules = Vec::new();
    // On a bridge whose subnet has such an address, it is that of a container, such as an emulator.
    for network in networks
        .iter()
        .filter(|network| network.driver == Driver::Bridge)
    {
        for cidr in network.cidrs_of(family) {
            if ADDRESSES.iter().any(|address| cidr.contains(address)) {
                let within = Clause::Destination(cidr);
                rules.push(vec![from(&network.bridge), within, Clause::Return]);
            }
        }
    }
    let named = networks
        .iter()
        .filter_map(|network| network.settings.bridge_name.as_deref());
    for link in named.chain([OUR_LINKS]) {
        rules.push(vec![
            Clause::DestinationIn(SERVICES),
            from(link),
            Clause::Jump(JUDGE),
        ]);
    }

    table.chains.extend([
        Chain {
            name: JUDGE.into(),
            hook: None,
            rules: vec![
                vec![Clause::UdpTo(DNS_PORT), Clause::Return],
                vec![Clause::TcpTo(DNS_PORT), Clause::Return],
                vec![Clause::UdpTo(NTP_PORT), Clause::Return],
                vec![Clause::Tcp, Clause::SourceIn(ALLOWED), Clause::Return],
                // Libraries that look for credentials would wait for a dropped connection.
                vec![Clause::Tcp, Clause::RejectByReset],
                vec![Clause::Drop],
            ],
        },
        Chain {
            name: "metadata".into(),
            // A chain of this kind sees only the first packet of a connection.
            hook: Some(Hook {
                kind: "nat",
                point: HookPoint::Prerouting,
                priority: -101,
            }),
            rules,
        },
    ]);
}

/// Returns the set of those addresses that belong to a family.
fn set(name: &'static str, family: Family, addresses: impl Iterator<Item = IpAddr>) -> Set {
    let addresses = addresses.filter(|address| address.is_ipv4() == (family == Family::Ip));
    let elements = addresses.map(|address| Element {
        key: vec![Datum::Address(address)],
        value: Vec::new(),
    });
    Set {
        name,
        key: &[Type::Address],
        value: &[],
        timeout: None,
        elements: elements.collect(),
    }
}
