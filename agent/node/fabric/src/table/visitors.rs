//! What a host reaches of a network on which it has no endpoints.
//!
//! Any host may forward a connection to a published port, so all of them have routes to its
//! network. The other ports of that network are only for the hosts that have a slice of it.
//!
//! A host may hear of a new backend before the backend's own host does. So the rules don't list the
//! backends that may be reached, but the published ports, and the backends that don't publish them.

use std::collections::BTreeSet;

use network::Protocol;
use network::nft::clause::Clause;
use network::nft::table::{Chain, Datum, Set, Type};
use network::transport::Transport;

use super::chains::{from_hosts, regular_chain};
use super::{BRIDGES, local_networks, set, transports};
use crate::links::plan::return_mark;
use crate::model::{Fabric, Service};

const CHAIN: &str = "visitors";
const MEMBERS: &str = "members";
const PUBLISHED: &str = "published";
const UNPUBLISHED: &str = "unpublished";

/// Returns the rules that send the new connections of other hosts to [`chain`].
pub(super) fn jumps(fabric: &Fabric) -> impl Iterator<Item = Vec<Clause>> {
    transports(fabric).map(|transport| {
        vec![
            from_hosts(transport),
            Clause::OutLinkIn(BRIDGES),
            Clause::OutLinkAndFlowMarkNotIn(MEMBERS),
            Clause::Jump(CHAIN),
        ]
    })
}

pub(super) fn chain() -> Chain {
    let rules = vec![
        vec![Clause::DestinationAndPortIn(UNPUBLISHED), Clause::Drop],
        vec![Clause::OutLinkAndPortIn(PUBLISHED), Clause::Return],
        vec![Clause::Drop],
    ];
    regular_chain(CHAIN, rules)
}

pub(super) fn sets(fabric: &Fabric) -> [Set; 3] {
    let members = local_networks(fabric).flat_map(|(bridge, network)| {
        network.slices.values().map(move |host| {
            let mark = return_mark(Transport::of(network.encrypted), *host);
            vec![Datum::Link(bridge.to_owned()), Datum::Mark(mark)]
        })
    });
    let mut published = Vec::new();
    let mut unpublished = Vec::new();
    for (id, network) in &fabric.networks {
        let Some(bridge) = &network.bridge else {
            continue;
        };
        let services = fabric.services.values();
        let all: BTreeSet<_> = services.flat_map(|service| targets(service, id)).collect();
        for (protocol, port) in &all {
            let link = Datum::Link(bridge.clone());
            published.push(vec![link, Datum::Protocol(*protocol), Datum::Port(*port)]);
        }
        for service in fabric.services.values().filter(|_| !all.is_empty()) {
            let backends = service.all_backends().map(|(_, backend)| backend);
            let here = backends.filter(|backend| backend.host == fabric.own.number);
            for address in here.filter_map(|backend| backend.addresses.get(id)) {
                for (protocol, port) in all.difference(&targets(service, id)) {
                    let address = Datum::Address((*address).into());
                    unpublished.push(vec![
                        address,
                        Datum::Protocol(*protocol),
                        Datum::Port(*port),
                    ]);
                }
            }
        }
    }
    [
        set(MEMBERS, &[Type::Link, Type::Mark], members),
        set(
            PUBLISHED,
            &[Type::Link, Type::Protocol, Type::Port],
            published,
        ),
        set(
            UNPUBLISHED,
            &[Type::Address, Type::Protocol, Type::Port],
            unpublished,
        ),
    ]
}

/// Returns the ports of a service's backends that are published through a network.
fn targets(service: &Service, network: &str) -> BTreeSet<(Protocol, u16)> {
    if service.published_by != network {
        return BTreeSet::new();
    }
    let balanced = service
        .ports
        .iter()
        .map(|port| (port.protocol, port.target));
    let proxied = service
        .proxied_ports
        .iter()
        .map(|port| (Protocol::Tcp, *port));
    balanced.chain(proxied).collect()
}
