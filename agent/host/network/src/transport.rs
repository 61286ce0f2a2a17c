//! How packets of the cluster's networks go to other hosts: by one of two VXLAN links. One carries
//! them as they are, the other one within an encrypted tunnel. A packet's link tells how it came,
//! and its answer goes back the same way.
//!
//! The crate `fabric` sets these links up. They are defined here because a host's own bridges,
//! tables and firewalls refer to them.

use std::net::Ipv4Addr;

use spec::own_ports::VXLAN_PORT;
pub use spec::own_ports::{INNER_PORT, TUNNEL_PORT};

use crate::error::Result;
use crate::names;
use crate::netlink::{MacAddr, Route};

/// The link that carries every network that is not encrypted.
pub const VXLAN_LINK: &str = "mini-vx";
/// The link that carries every encrypted network, within the tunnel.
pub const ENCRYPTED_LINK: &str = "mini-vxe";
/// The tunnel's link (WireGuard).
pub const TUNNEL_LINK: &str = "mini-wg";
/// The least that a link with IPv6 has to carry, in bytes (RFC 8200).
pub const IPV6_MIN_MTU: u32 = 1280;

/// Bytes that a frame in a packet takes: outer IPv4 (20), UDP (8), VXLAN (8), inner Ethernet (14).
const VXLAN_OVERHEAD: u32 = 50;
/// Bytes that a packet in the tunnel takes: outer IPv4 (20), UDP (8), header (16) and
/// authentication tag (16) of WireGuard.
const TUNNEL_OVERHEAD: u32 = 60;
/// The least that an IPv4 link carries, in bytes.
const IPV4_MIN_MTU: u32 = 68;

/// One of the two VXLAN links to other hosts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Transport {
    /// Packets can be read on their way.
    Plain,
    /// Packets go through the tunnel.
    Encrypted,
}

impl Transport {
    /// Both transports.
    pub const ALL: [Transport; 2] = [Transport::Plain, Transport::Encrypted];

    /// The transport of a network that is encrypted, or not.
    pub fn of(encrypted: bool) -> Transport {
        if encrypted {
            Transport::Encrypted
        } else {
            Transport::Plain
        }
    }

    /// The name of its VXLAN link.
    pub fn link(self) -> &'static str {
        match self {
            Transport::Plain => VXLAN_LINK,
            Transport::Encrypted => ENCRYPTED_LINK,
        }
    }

    /// The link's alias, which names its owner.
    pub fn alias(self) -> &'static str {
        match self {
            Transport::Plain => "mini: networks of the cluster",
            Transport::Encrypted => "mini: encrypted networks of the cluster",
        }
    }

    /// The VXLAN network identifier. Docker Swarm uses numbers from 4096 on for its networks, on
    /// the same port as the plain link.
    pub fn vni(self) -> u32 {
        match self {
            Transport::Plain => 0x6d_696e,
            Transport::Encrypted => 4098,
        }
    }

    /// The UDP port of its VXLAN.
    pub fn port(self) -> u16 {
        match self {
            Transport::Plain => VXLAN_PORT,
            Transport::Encrypted => INNER_PORT,
        }
    }

    /// The Ethernet address of a host's link.
    pub fn mac_of(self, host: Ipv4Addr) -> MacAddr {
        match self {
            Transport::Plain => names::mac_of(host),
            Transport::Encrypted => names::encrypted_mac_of(host),
        }
    }

    /// The MTU of its link, if packets between hosts have this one.
    pub fn mtu(self, underlay: u32) -> u32 {
        let carrier = match self {
            Transport::Plain => underlay,
            Transport::Encrypted => tunnel_mtu(underlay),
        };
        carrier.saturating_sub(VXLAN_OVERHEAD).max(IPV4_MIN_MTU)
    }
}

/// The MTU of the tunnel, if packets between hosts have this one.
pub fn tunnel_mtu(underlay: u32) -> u32 {
    underlay
        .saturating_sub(TUNNEL_OVERHEAD)
        .max(IPV4_MIN_MTU + VXLAN_OVERHEAD)
}

/// Whether this host shares networks with others.
pub(crate) fn is_up(route: &mut Route) -> Result<bool> {
    Ok(route.link(VXLAN_LINK)?.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_payload_size_of_a_packet() {
        fn check(underlay: u32, plain: u32, encrypted: u32) {
            assert_eq!(Transport::Plain.mtu(underlay), plain);
            assert_eq!(Transport::Encrypted.mtu(underlay), encrypted);
            assert_eq!(tunnel_mtu(underlay), encrypted + 50);
        }
        check(1500, 1450, 1390);
        check(9000, 8950, 8890);
        check(60, 68, 68);
    }
}
