//! The desired state of the networks that this host shares with other hosts. Plain data, which
//! other files turn into links, routes and rules.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, Ipv6Addr};

use ipnet::Ipv4Net;
use network::Protocol;
use serde::{Deserialize, Serialize};

use crate::key::PublicKey;

/// Everything that the cluster wants of this host's network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fabric {
    /// This host.
    pub own: Host,
    /// The other hosts, by their number.
    pub peers: BTreeMap<u32, Host>,
    /// The networks that packets of this host may go to, by ID.
    pub networks: BTreeMap<String, Overlay>,
    /// The services that this host balances, by ID.
    pub services: BTreeMap<String, Service>,
    /// Hosts that gossip suspects, by number: new connections go to others while there are any.
    #[serde(default)]
    pub silent: BTreeSet<u32>,
    /// Hosts that are taken for down, by number. Their backends are given up once this host finds
    /// that too.
    #[serde(default)]
    pub lost: BTreeSet<u32>,
    /// The tasks that run on this host, by container ID. The dataplane keeps this itself: see
    /// [`Dataplane::enter`](crate::Dataplane::enter).
    #[serde(default)]
    pub callers: BTreeMap<String, Caller>,
}

/// A task of this host, as a source of connections.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caller {
    /// The ID of its revision.
    pub revision: String,
    /// Its address on each of its networks.
    pub addresses: BTreeSet<Ipv4Addr>,
}

impl Fabric {
    /// Whether it needs the tunnel: for an encrypted network, or for everything to some host.
    pub fn encrypts(&self) -> bool {
        self.networks.values().any(|network| network.encrypted) || self.tunnels_plain()
    }

    /// Whether the tunnel also carries networks that are not encrypted.
    pub(crate) fn tunnels_plain(&self) -> bool {
        self.peers.values().any(|peer| peer.tunnelled)
    }

    /// Whether a release has given two sides to a service.
    pub(crate) fn has_sides(&self) -> bool {
        let mut services = self.services.values();
        services.any(|service| !service.standby.callers.is_empty())
    }

    /// Returns the ready and the draining backends of all services, on both sides.
    pub(crate) fn backends(&self) -> impl Iterator<Item = (&String, &Backend)> {
        self.services.values().flat_map(Service::all_backends)
    }

    /// Whether a network of it has IPv6.
    pub(crate) fn has_ipv6(&self) -> bool {
        self.networks.values().any(|network| network.ipv6.is_some())
    }
}

/// A host of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Host {
    /// The unique number of the host, from 1 to 2^20 - 1. The marks of packets contain it.
    pub number: u32,
    /// Its address on the network between the hosts.
    pub address: Ipv4Addr,
    /// Its public key for encrypted networks; none for a host that can't encrypt.
    #[serde(default)]
    pub key: Option<PublicKey>,
    /// Whether the packets of all networks go to it through the tunnel.
    #[serde(default)]
    pub tunnelled: bool,
}

/// A network that spans hosts: each has slices of its range.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overlay {
    /// The whole range of the network.
    pub subnet: Ipv4Net,
    /// Whether it has no way out.
    pub internal: bool,
    /// Whether packets between hosts are encrypted.
    #[serde(default)]
    pub encrypted: bool,
    /// Whether its endpoints can't reach each other.
    #[serde(default)]
    pub isolated: bool,
    /// The first 96 bits of its IPv6 addresses, which end in the IPv4 addresses; none if it has no
    /// IPv6.
    #[serde(default)]
    pub ipv6: Option<Ipv6Addr>,
    /// Slices and the number of the host that each is routed to, this one included. A single
    /// address belongs to one endpoint, and moves with it.
    pub slices: BTreeMap<Ipv4Net, u32>,
    /// Name of its bridge on this host; none if it has no endpoint here.
    pub bridge: Option<String>,
    /// The addresses of endpoints that are gone. New connections to them are refused.
    #[serde(default)]
    pub closed: BTreeSet<Ipv4Addr>,
}

impl Overlay {
    /// Returns the addresses that move with their endpoints, each with the number of its host.
    pub(crate) fn single_addresses(&self) -> impl Iterator<Item = (Ipv4Addr, u32)> {
        self.slices
            .iter()
            .filter(|(slice, _)| slice.prefix_len() == slice.max_prefix_len())
            .map(|(slice, host)| (slice.addr(), *host))
    }
}

/// A service whose connections are balanced.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    /// Its virtual addresses, by network.
    pub vips: BTreeMap<String, Ipv4Addr>,
    /// Ports that this host answers on for it.
    pub ports: BTreeSet<PublishedPort>,
    /// The TCP ports of its backends to which the HTTP ingress of any host connects.
    #[serde(default)]
    pub proxied_ports: BTreeSet<u16>,
    /// The network by which published ports reach its backends.
    pub published_by: String,
    /// Its backends, by a unique name (a task's ID).
    pub backends: BTreeMap<String, Backend>,
    /// The backends that are still starting. The virtual addresses lead to them if there are no
    /// others, or if they are awaited.
    #[serde(default)]
    pub starting: BTreeMap<String, Backend>,
    /// Whether new connections to the virtual addresses wait until a starting backend takes them.
    #[serde(default)]
    pub awaits_successor: bool,
    /// The side of a release that is not current; empty if there is none.
    #[serde(default)]
    pub standby: Standby,
}

impl Service {
    /// Returns its backends on both sides, except those that are starting.
    pub(crate) fn all_backends(&self) -> impl Iterator<Item = (&String, &Backend)> {
        self.backends.iter().chain(&self.standby.backends)
    }
}

/// The backends that some callers get in place of the usual ones. They never get those instead: if
/// there is no backend, their connections wait.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standby {
    /// The IDs of the revisions whose tasks get these backends.
    pub callers: BTreeSet<String>,
    /// The backends that are ready.
    pub backends: BTreeMap<String, Backend>,
    /// The backends that are still starting, to which connections go if there are no others.
    pub starting: BTreeMap<String, Backend>,
}

/// A port of every host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PublishedPort {
    /// The protocol of the port: TCP or UDP.
    pub protocol: Protocol,
    /// Port of the hosts.
    pub published: u16,
    /// Port of the backends.
    pub target: u16,
    /// Whether each host answers only itself.
    #[serde(default)]
    pub private: bool,
    /// The only version of IP whose clients are answered; `None` for both.
    #[serde(default)]
    pub only: Option<IpVersion>,
}

impl PublishedPort {
    /// Whether it answers the clients of this version of IP.
    pub fn answers(&self, version: IpVersion) -> bool {
        self.only.is_none_or(|only| only == version)
    }

    /// Returns it as a port of one host.
    pub fn mapping(&self) -> network::PortMapping {
        let host_ip = match (self.only, self.private) {
            (None, false) => None,
            (Some(IpVersion::V4), false) => Some(Ipv4Addr::UNSPECIFIED.into()),
            (Some(IpVersion::V6), false) => Some(Ipv6Addr::UNSPECIFIED.into()),
            (None | Some(IpVersion::V4), true) => Some(Ipv4Addr::LOCALHOST.into()),
            (Some(IpVersion::V6), true) => Some(Ipv6Addr::LOCALHOST.into()),
        };
        network::PortMapping {
            host_ip,
            host_port: self.published,
            container_port: self.target,
            protocol: self.protocol,
        }
    }
}

/// A version of IP.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum IpVersion {
    /// IPv4.
    V4,
    /// IPv6.
    V6,
}

/// A backend.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backend {
    /// Number of its host.
    pub host: u32,
    /// Its address on each network, by network ID.
    pub addresses: BTreeMap<String, Ipv4Addr>,
    /// The IDs of the networks on which the backend has an IPv6 address too.
    #[serde(default)]
    pub ipv6: BTreeSet<String>,
    /// Whether it gets new connections. If no backend of a service is ready, all get them.
    pub ready: bool,
    /// New connections go to the ready backends with the lowest tier.
    #[serde(default)]
    pub tier: u8,
}
