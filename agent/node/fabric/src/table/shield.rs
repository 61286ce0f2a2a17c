//! The rules that hide a backend's refusals, so that its clients try again and get another one.

use std::net::IpAddr;

use network::nft::clause::Clause;
use network::nft::table::Chain;

use super::chains::regular_chain;
use super::{ITSELF, REFUSING, SHIELDED, local_networks};
use crate::model::Fabric;

/// Lets the members of groups see every refusal. They call one certain peer, which may in turn be
/// waiting for them to give up.
pub(super) fn pass_refusals_to_members(fabric: &Fabric) -> impl Iterator<Item = Vec<Clause>> {
    local_networks(fabric)
        .flat_map(|(_, network)| network.single_addresses())
        .map(|(address, _)| {
            vec![
                Clause::TcpRefusal,
                Clause::Established,
                Clause::Destination(IpAddr::V4(address).into()),
                Clause::Accept,
            ]
        })
}

pub(super) fn shield_reset() -> Vec<Clause> {
    vec![
        Clause::TcpRefusal,
        Clause::SourceTwiceIn(ITSELF),
        Clause::Jump("shield"),
    ]
}

/// Drops the refusals of awaited backends of this host, so that clients retry until they listen.
pub(super) fn shield_successors(fabric: &Fabric) -> impl Iterator<Item = Vec<Clause>> {
    let services = || fabric.services.values();
    services()
        .filter(|service| service.awaits_successor)
        .flat_map(|service| service.starting.values())
        .chain(services().flat_map(|service| service.standby.starting.values()))
        .filter(|backend| backend.host == fabric.own.number)
        .flat_map(|backend| backend.addresses.values())
        .map(|address| {
            vec![
                Clause::TcpRefusal,
                Clause::Source(IpAddr::V4(*address).into()),
                Clause::Drop,
            ]
        })
}

/// Several CPUs run these rules at once. The sets are read in the opposite order of writing, so a
/// port that one CPU is adding to both never looks to another like a port whose shield is over.
pub(super) fn shield() -> Chain {
    let rules = vec![
        vec![
            Clause::TcpSourceIn(REFUSING),
            Clause::TcpSourceNotIn(SHIELDED),
            Clause::Return,
        ],
        vec![
            Clause::RememberTcpSource(SHIELDED),
            Clause::RememberTcpSource(REFUSING),
            Clause::Drop,
        ],
    ];
    regular_chain("shield", rules)
}
