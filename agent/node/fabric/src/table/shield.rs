//! The rules that hide a backend's refusals, so that its clients try again and get another one.

use std::net::IpAddr;

use network::nft::clause::Clause;
use network::nft::table::Chain;

use crate::model::Fabric;

/// The set in which each backend of this host is paired with itself.
pub(super) const ITSELF: &str = "itself";
/// The set of the ports that have begun to refuse lately.
pub(super) const REFUSING: &str = "refusing";
/// The set of those whose refusals are still hidden.
pub(super) const SHIELDED: &str = "shielded";

/// Lets the members of groups see every refusal. They call one certain peer, which may in turn be
/// waiting for them to give up.
pub(super) fn pass_refusals_to_members(fabric: &Fabric) -> impl Iterator<Item = Vec<Clause>> {
    fabric
        .networks
        .values()
        .filter(|network| network.bridge.is_some())
        .flat_map(|network| network.single_addresses())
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
    Chain {
        name: "shield".into(),
        hook: None,
        rules,
    }
}
