//! Networks of the cluster.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};

use crate::Meta;

/// IPv6 settings that a network can't have.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Ipv6Error {
    /// The MTU is too small.
    #[error("an mtu of {0} is too small for IPv6, which takes {MIN_MTU} bytes")]
    Mtu(u32),
    /// It has this subnet, but IPv6 is off.
    #[error(
        "subnet {0} is one of IPv6, which the network is to have none of: ask for it with --ipv6 (compose: enable_ipv6)"
    )]
    Disabled(String),
    /// It has more than one subnet.
    #[error("a network has one subnet of IPv6")]
    SeveralSubnets,
    /// The subnet is invalid, reserved or too small.
    #[error(
        "subnet {0} can't be a network's: choose a private one of /{PREFIX} or larger, like fd00:1:2:3::/64"
    )]
    Unusable(String),
}

/// A network that tasks on any node can be attached to.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Network {
    /// Drawn when it was made.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// The wanted configuration of the network.
    #[prost(message, required, tag = "3")]
    pub spec: NetworkSpec,
    /// Its range in CIDR notation, allocated by the managers; empty before.
    #[prost(string, tag = "4")]
    pub subnet: String,
    /// The stack that it belongs to; empty for one of its own.
    #[prost(string, tag = "6")]
    pub stack_id: String,
    /// Why it can't be used, for people; empty if it can.
    #[prost(string, tag = "7")]
    pub error: String,
    /// The slices from which nodes give addresses to tasks, allocated by the managers. A node may
    /// have several.
    #[prost(message, repeated, tag = "8")]
    pub slices: Vec<Slice>,
}

/// ID and name of the network that carries published ports for services without another suitable
/// network. The managers create it.
pub const INGRESS: &str = "ingress";

/// Options that set the MTU.
const MTU: [&str; 2] = ["mtu", "com.docker.network.driver.mtu"];
/// The minimum MTU of IPv6, in bytes.
const MIN_MTU: u32 = 1280;
/// Bits of a prefix of IPv6; an address of IPv4 follows.
const PREFIX: u8 = 96;

impl Network {
    /// The first 96 bits of its IPv6 addresses; the IPv4 address follows: 10.0.15.66 has
    /// fd12:3456:789a:bcde::a00:f42. `None` without IPv6. It is computed from the requested range
    /// or from the ID, so that it doesn't have to be stored.
    pub fn ipv6_prefix(&self) -> Option<Ipv6Addr> {
        self.ipv6_range().map(|(prefix, _)| prefix)
    }

    /// Returns the network's IPv6 range in CIDR notation.
    pub fn ipv6_subnet(&self) -> Option<String> {
        let (prefix, length) = self.ipv6_range()?;
        Some(format!("{prefix}/{length}"))
    }

    /// The IPv6 address that belongs to an IPv4 address.
    pub fn beside(&self, address: Ipv4Addr) -> Option<Ipv6Addr> {
        let prefix = u128::from(self.ipv6_prefix()?);
        Some(Ipv6Addr::from(prefix | u128::from(u32::from(address))))
    }

    fn ipv6_range(&self) -> Option<(Ipv6Addr, u8)> {
        if !self.spec.ipv6 {
            return None;
        }
        let requested = self.spec.subnets.iter().find_map(|subnet| ipv6(subnet));
        Some(requested.unwrap_or_else(|| (own_range(&self.id), 64)))
    }
}

impl NetworkSpec {
    /// Returns the MTU that its options ask for, in bytes.
    pub fn mtu(&self) -> Option<u32> {
        let text = MTU.iter().find_map(|option| self.options.get(*option))?;
        text.parse().ok()
    }

    /// Why its IPv6 ranges can't be used, for people.
    pub fn refuse_ipv6(&self) -> Result<(), Ipv6Error> {
        if let Some(mtu) = self.mtu().filter(|mtu| self.ipv6 && *mtu < MIN_MTU) {
            return Err(Ipv6Error::Mtu(mtu));
        }
        let is_ipv6 = |subnet: &&String| subnet.contains(':');
        let mut requested = self.subnets.iter().filter(is_ipv6);
        let Some(subnet) = requested.next() else {
            return Ok(());
        };
        if !self.ipv6 {
            return Err(Ipv6Error::Disabled(subnet.clone()));
        }
        if requested.next().is_some() {
            return Err(Ipv6Error::SeveralSubnets);
        }
        let usable = ipv6(subnet).filter(|(first, _)| {
            let group = first.segments()[0];
            !first.is_loopback()
                && !first.is_unspecified()
                && group & 0xffc0 != 0xfe80
                && group < 0xff00
        });
        match usable {
            Some(_) => Ok(()),
            None => Err(Ipv6Error::Unusable(subnet.clone())),
        }
    }
}

/// Whether an IPv6 range has room for the IPv4 addresses.
fn ipv6(subnet: &str) -> Option<(Ipv6Addr, u8)> {
    let (first, length) = subnet.split_once('/')?;
    let length: u8 = length
        .parse()
        .ok()
        .filter(|length| (1..=PREFIX).contains(length))?;
    let first = u128::from(first.parse::<Ipv6Addr>().ok()?);
    Some((Ipv6Addr::from(first & u128::MAX << (128 - length)), length))
}

/// A unique private range (RFC 4193), of which 56 bits are computed from the ID.
fn own_range(id: &str) -> Ipv6Addr {
    // FNV-1a.
    let hash = id.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    Ipv6Addr::from(u128::from(0xfd << 56 | hash >> 8) << 64)
}

/// A slice of a network's range. Tasks on one node get their addresses from it, and it is routed to
/// that node.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Slice {
    /// The node.
    #[prost(string, tag = "1")]
    pub node_id: String,
    /// The slice, in CIDR notation. Its first address is the node's own, which is the gateway.
    #[prost(string, tag = "2")]
    pub subnet: String,
}

/// The spec of a network.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct NetworkSpec {
    /// The unique name of the network.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The labels of the network.
    #[prost(btree_map = "string, string", tag = "2")]
    pub labels: BTreeMap<String, String>,
    /// Whether the network has no way out.
    #[prost(bool, tag = "3")]
    pub internal: bool,
    /// Whether containers that are not tasks may join it.
    #[prost(bool, tag = "4")]
    pub attachable: bool,
    /// Whether the network has IPv6: see [`Network::ipv6_prefix`].
    #[prost(bool, tag = "5")]
    pub ipv6: bool,
    /// Ranges in CIDR notation, at most one of IPv4 and one of IPv6. The managers choose the
    /// missing ones.
    #[prost(string, repeated, tag = "6")]
    pub subnets: Vec<String>,
    /// Whether traffic between hosts is encrypted.
    #[prost(bool, tag = "7")]
    pub encrypted: bool,
    /// Options of the driver.
    #[prost(btree_map = "string, string", tag = "8")]
    pub options: BTreeMap<String, String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network(ipv6: bool, subnets: &[&str]) -> Network {
        Network {
            id: "3kzq5b8t2m1x".to_owned(),
            spec: NetworkSpec {
                ipv6,
                subnets: subnets.iter().map(|subnet| (*subnet).to_owned()).collect(),
                ..NetworkSpec::default()
            },
            ..Network::default()
        }
    }

    #[test]
    fn addresses_of_ipv6_end_in_those_of_ipv4() {
        fn check(ipv6: bool, subnets: &[&str], expected: Option<(&str, &str)>) {
            let network = network(ipv6, subnets);
            let beside = network
                .beside(Ipv4Addr::new(10, 0, 15, 66))
                .map(|address| address.to_string());
            let found = network.ipv6_subnet().zip(beside);
            let expected = expected.map(|(range, one)| (range.to_owned(), one.to_owned()));
            assert_eq!(found, expected, "{subnets:?}");
        }
        check(false, &[], None);
        check(false, &["fd00:1::/64"], None);
        let own = Some(("fd92:e2d1:46a8:813d::/64", "fd92:e2d1:46a8:813d::a00:f42"));
        check(true, &[], own);
        check(true, &["10.1.0.0/24"], own);
        check(
            true,
            &["10.1.0.0/24", "fd00:1::7/64"],
            Some(("fd00:1::/64", "fd00:1::a00:f42")),
        );
        check(
            true,
            &["2001:db8::ffff:0:0/96"],
            Some(("2001:db8::ffff:0:0/96", "2001:db8::ffff:a00:f42")),
        );
        let other = Network {
            id: "other".to_owned(),
            ..network(true, &[])
        };
        assert_ne!(other.ipv6_prefix(), network(true, &[]).ipv6_prefix());
    }

    #[test]
    fn ranges_of_ipv6_that_cannot_be_had() {
        fn check(ipv6: bool, subnets: &[&str], expected: Option<&str>) {
            let refused = network(ipv6, subnets).spec.refuse_ipv6().err();
            let matches = match (&refused, expected) {
                (Some(words), Some(part)) => words.to_string().contains(part),
                (found, expected) => found.is_none() && expected.is_none(),
            };
            assert!(matches, "{subnets:?}: {refused:?}");
        }
        check(false, &[], None);
        check(false, &["10.1.0.0/24"], None);
        check(false, &["fd00:1::/64"], Some("--ipv6"));
        check(true, &["10.1.0.0/24", "fd00:1::/64"], None);
        check(true, &["fd00:1::/64", "fd00:2::/64"], Some("one subnet"));
        for subnet in ["fd00:1::/97", "fe80::/64", "ff02::/64", "::/64", "fd00::"] {
            check(true, &[subnet], Some("can't be a network's"));
        }
        for (ipv6, mtu, refused) in [
            (true, "1279", true),
            (true, "1280", false),
            (false, "600", false),
        ] {
            let mut spec = network(ipv6, &[]).spec;
            spec.options.insert("mtu".to_owned(), mtu.to_owned());
            assert_eq!(spec.refuse_ipv6().is_err(), refused, "{mtu}");
        }
    }
}
