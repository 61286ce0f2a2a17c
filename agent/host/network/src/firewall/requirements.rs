//! The traffic that other firewalls have to let pass.

use std::collections::BTreeSet;

use ipnet::IpNet;

use crate::nft::wire::Family;

/// The parts of this host's networks that decide which packets have to pass.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct FirewallRequirements {
    /// There are endpoints, or some that still deliver.
    pub(super) endpoints: bool,
    /// This host shares networks with others.
    pub(super) transport: bool,
    /// This host is a node, which other nodes have to reach even before it shares networks.
    pub(super) node: bool,
    /// Some networks have IPv6.
    pub(super) ipv6: bool,
    /// Our bridges whose names people have chosen.
    pub(super) bridges: Vec<String>,
    /// The subnets of our networks whose endpoints may reach each other.
    pub(super) subnets: Vec<IpNet>,
    /// Published TCP ports that a process of this host answers on.
    pub(super) ports: BTreeSet<u16>,
    /// The versions of IP that this host forwards only because we have turned that on.
    pub(super) own_forwarding: Vec<Family>,
    /// The link of the default route, if it is a bridge and we have turned forwarding on.
    pub(super) uplink: Option<String>,
}

impl FirewallRequirements {
    /// Returns whether we have links, or may get them at any moment.
    pub(super) fn has_links(&self) -> bool {
        self.endpoints || self.transport || self.node
    }
}

/// Where a chain sees packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Hook {
    /// The chain sees packets that are addressed to this host.
    Input,
    /// The chain sees packets that pass through this host.
    Forward,
}
