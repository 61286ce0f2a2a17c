//! The address that an endpoint sees if it can't see that of its client.
//!
//! Applications trust their gateway, their subnet or the private ranges. So a client that comes
//! through a proxy, or from another network of this host, gets an address outside of all these.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::clause::{Clause, Is};
use super::ruleset::{BRIDGES, INSIDE};
use super::table::{Chain, Hook, HookPoint};
use super::wire::Family;
use crate::names::OUR_LINKS;

/// The IPv4 address of external clients. It is reserved (RFC 1112), so no real client has it.
const EXTERNAL_IPV4: Ipv4Addr = Ipv4Addr::new(240, 0, 0, 1);
/// The IPv6 address of external clients: 240.0.0.1 with the prefix of translated addresses (RFC
/// 6052).
pub const EXTERNAL_IPV6: Ipv6Addr = Ipv6Addr::new(0x64, 0xff9b, 0, 0, 0, 0, 0xf000, 1);

/// Returns the chain that gives external clients their address, before any table masquerades them.
pub(super) fn chain(family: Family) -> Chain {
    let mut rules = Vec::new();
    let translate = if family == Family::Ip {
        Clause::FromAddress(EXTERNAL_IPV4.into())
    } else {
        Clause::FromAddress(EXTERNAL_IPV6.into())
    };
    if family == Family::Ip {
        rules.push(translate_proxied());
    }

    // The set has the bridges of this host, whatever their names. The pattern also matches the
    // links of the cluster, between which addresses are kept.
    rules.push(vec![Clause::LinksIn(INSIDE), Clause::Return]);
    for (from, to) in [
        (Clause::InLinkIn(BRIDGES), Clause::OutLinkIn(BRIDGES)),
        (
            Clause::InLinkIn(BRIDGES),
            Clause::OutLink(Is::Same, OUR_LINKS.to_owned()),
        ),
        (
            Clause::InLink(Is::Same, OUR_LINKS.to_owned()),
            Clause::OutLinkIn(BRIDGES),
        ),
    ] {
        rules.push(vec![from, to, translate.clone()]);
    }

    Chain {
        name: "external".into(),
        hook: Some(Hook {
            kind: "nat",
            point: HookPoint::Postrouting,
            priority: 99,
        }),
        rules,
    }
}

/// Returns the rule that gives the address of external clients to the clients whom a proxy on this
/// host forwards. It belongs in an IPv4 table, before any rule that masquerades.
pub fn translate_proxied() -> Vec<Clause> {
    vec![
        Clause::Source(IpAddr::V4(proxy::EXTERNAL_SOURCE).into()),
        Clause::OutLink(Is::Other, "lo".to_owned()),
        Clause::FromAddress(EXTERNAL_IPV4.into()),
    ]
}
