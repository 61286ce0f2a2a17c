//! The data types: networks, endpoints, port mappings.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::path::PathBuf;

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use serde::{Deserialize, Serialize};
use spec::network::ContainerLink;
pub use spec::network_driver::Driver;
use spec::network_driver::DriverOptions;
use spec::subnet::Subnet;

use crate::error::Error;
use crate::names;
use crate::nft::wire::Family;
use crate::protocol::Protocol;

/// Where the resolver answers in the namespace of each endpoint, as that of Docker does.
pub const LOCAL_NAME_SERVER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);

/// A network that endpoints are connected to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Network {
    /// Unique on the host.
    pub name: String,
    /// 64 hexadecimal digits; letters and digits for a network of the cluster.
    pub id: String,
    /// How it is carried.
    pub driver: Driver,
    /// The bridge's interface name (at most 15 characters); empty for macvlan and ipvlan.
    pub bridge: String,
    /// Its first IPv4 subnet. Of a network of the cluster, this host has slices of it.
    pub subnet: Ipv4Net,
    /// The subnets that it was created with, if they were recorded: see [`Network::subnets`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) subnets: Vec<Subnet>,
    /// This host's slices of a network of the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slices: Vec<Ipv4Net>,
    /// The host's address on the bridge; with several slices that of the first.
    pub gateway: Ipv4Addr,
    /// The first 96 bits of the IPv6 addresses on a network of the cluster, which end in the IPv4
    /// addresses; none where it has no IPv6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ipv6: Option<Ipv6Addr>,
    /// Whether the network has no way out.
    #[serde(default)]
    pub internal: bool,
    /// Whether standalone endpoints may join a network of the cluster.
    #[serde(default)]
    pub attachable: bool,
    /// Whether what crosses hosts on a network of the cluster is encrypted.
    #[serde(default)]
    pub encrypted: bool,
    /// The MTU in bytes; `None` uses that of the host's default route when the bridge is created.
    #[serde(default)]
    pub mtu: Option<u32>,
    /// The user's labels.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Driver options as given.
    #[serde(default)]
    pub options: BTreeMap<String, String>,
    /// The driver's options, parsed.
    #[serde(default)]
    pub settings: DriverOptions,
    /// When it was made.
    pub created: jiff::Timestamp,
    /// Whether it is the predefined network, which has no names and cannot be removed.
    #[serde(default)]
    pub default: bool,
}

impl Network {
    /// Whether an endpoint may join. `of_cluster` says whether the cluster has asked for it.
    pub fn admits(&self, of_cluster: bool) -> bool {
        self.driver != Driver::Overlay || self.attachable || of_cluster
    }

    /// Whether ports of the host can lead to its endpoints.
    pub fn publishes(&self) -> bool {
        !self.internal && !self.driver.is_direct()
    }

    /// Whether its endpoints get IPv6 addresses.
    pub fn has_ipv6(&self) -> bool {
        self.ipv6.is_some()
            || self
                .subnets
                .iter()
                .any(|subnet| subnet.cidr.addr().is_ipv6())
    }

    /// Checks that an endpoint may ask for an address. The cluster may give it any of an overlay
    /// network, and then routes that to this host.
    pub fn check_address(&self, address: IpAddr, of_cluster: bool) -> Result<(), Error> {
        let is_in_range = IpNet::V4(self.subnet).contains(&address);
        if of_cluster && self.driver == Driver::Overlay && is_in_range {
            return Ok(());
        }
        self.subnet_for(address).map(drop)
    }

    /// The subnet of an endpoint with this address, or why no endpoint can have it.
    pub fn subnet_for(&self, address: IpAddr) -> Result<Subnet, Error> {
        let subnets = self.subnets();
        if let Some(subnet) = subnets.iter().find(|subnet| subnet.allows(address)) {
            return Ok(subnet.clone());
        }
        let of: Vec<String> = subnets
            .iter()
            .map(|subnet| subnet.cidr.to_string())
            .collect();
        let reason = format!(
            "it is not an endpoint's address of subnet {} of network {}",
            of.join(", "),
            self.name
        );
        Err(Error::Invalid {
            what: "address",
            value: address.to_string(),
            reason,
        })
    }

    /// Where addresses of this host's endpoints come from.
    pub fn subnets(&self) -> Vec<Subnet> {
        match self.driver {
            Driver::Overlay => self.slices.iter().copied().map(Subnet::new).collect(),
            _ if self.subnets.is_empty() => vec![Subnet {
                gateway: Some(self.gateway.into()),
                ..Subnet::new(self.subnet)
            }],
            _ => self.subnets.clone(),
        }
    }

    /// The IPv4 ranges among these, each with the gateway of its endpoints.
    pub fn ranges(&self) -> Vec<(Ipv4Net, Ipv4Addr)> {
        self.subnets().iter().filter_map(ipv4_range).collect()
    }

    /// Its ranges for the table of a family.
    pub(crate) fn cidrs_of(&self, family: Family) -> Vec<IpNet> {
        let mut cidrs = self.cidrs();
        cidrs.retain(|cidr| cidr.addr().is_ipv4() == (family == Family::Ip));
        cidrs
    }

    /// The ranges that no other network can have.
    pub(crate) fn cidrs(&self) -> Vec<IpNet> {
        if self.subnets.is_empty() {
            all_ranges(self.subnet, self.ipv6).collect()
        } else {
            self.subnets.iter().map(|subnet| subnet.cidr).collect()
        }
    }
}

/// The range and gateway of a subnet, if it is one of IPv4.
pub(crate) fn ipv4_range(subnet: &Subnet) -> Option<(Ipv4Net, Ipv4Addr)> {
    match (subnet.cidr, subnet.router()) {
        (IpNet::V4(range), IpAddr::V4(gateway)) => Some((range, gateway)),
        _ => None,
    }
}

/// The IPv6 address for an IPv4 address: the same 32 bits after a prefix.
pub fn embed_ipv4(prefix: Ipv6Addr, address: Ipv4Addr) -> Ipv6Addr {
    const LAST: u128 = u32::MAX as u128;
    Ipv6Addr::from(u128::from(prefix) & !LAST | u128::from(u32::from(address)))
}

/// The IPv6 range for an IPv4 range.
pub(crate) fn embed_range(prefix: Ipv6Addr, range: Ipv4Net) -> Ipv6Net {
    let first = embed_ipv4(prefix, range.network());
    Ipv6Net::new_assert(first, 96 + range.prefix_len())
}

/// The IPv4 range of a network, and its IPv6 range if it has a prefix.
pub(crate) fn all_ranges(subnet: Ipv4Net, ipv6: Option<Ipv6Addr>) -> impl Iterator<Item = IpNet> {
    let subnet = subnet.trunc();
    let ipv6 = ipv6.map(|prefix| embed_range(prefix, subnet).into());
    std::iter::once(subnet.into()).chain(ipv6)
}

/// The first address that is not the range's own.
pub(crate) fn first_host(range: Ipv4Net) -> Ipv4Addr {
    Ipv4Addr::from(u32::from(range.network()) + 1)
}

/// What [`Networks::put_overlay`](crate::Networks::put_overlay) is told of a network of the
/// cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OverlaySpec {
    /// The cluster's id of it: letters and digits.
    pub id: String,
    /// The name of the network.
    pub name: String,
    /// The whole range of the network.
    pub subnet: Ipv4Net,
    /// The parts of it that are this host's, at least one.
    pub slices: Vec<Ipv4Net>,
    /// The first 96 bits of its IPv6 addresses, which end in the IPv4 addresses; none where it has
    /// no IPv6.
    pub ipv6: Option<Ipv6Addr>,
    /// No way out of the network.
    pub internal: bool,
    /// Whether standalone endpoints may join.
    pub attachable: bool,
    /// Whether what crosses hosts is encrypted.
    pub encrypted: bool,
    /// Whether its endpoints belong to parties that don't trust each other.
    pub isolated: bool,
    /// The MTU in bytes; `None` uses the largest that fits into a packet between hosts.
    pub mtu: Option<u32>,
    /// The user's labels.
    pub labels: BTreeMap<String, String>,
}

/// A part of the cluster's networks that doesn't work on this host, while the rest does.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    /// The id of the network that it belongs to; none where it may concern any.
    pub network: Option<String>,
    /// What it is, why, and what to do, in one sentence.
    pub reason: String,
}

/// What [`Networks::create`](crate::Networks::create) is asked for.
#[derive(Debug, Clone, Default)]
pub struct NetworkSpec {
    /// The name of the network: `[a-zA-Z0-9][a-zA-Z0-9_.-]*`.
    pub name: String,
    /// The driver of the network, which must not be `Overlay`.
    pub driver: Driver,
    /// The subnets of the network. Without an IPv4 subnet, it gets the next free one of the pools.
    pub subnets: Vec<Subnet>,
    /// Whether the network has IPv6. Without an IPv6 subnet, it gets a random private one.
    pub ipv6: bool,
    /// No way out of the network.
    pub internal: bool,
    /// The user's labels.
    pub labels: BTreeMap<String, String>,
    /// Driver options; those that the driver lacks are refused.
    pub options: BTreeMap<String, String>,
}

/// One published port; ranges come expanded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PortMapping {
    /// The host's address; `None` means every one, `0.0.0.0` every IPv4 address, and `::` every
    /// IPv6 address.
    pub host_ip: Option<IpAddr>,
    /// The host's port; 0 lets [`Networks::reserve_ports`](crate::Networks::reserve_ports) choose.
    pub host_port: u16,
    /// The endpoint's port.
    pub container_port: u16,
    /// The protocol of the port: TCP or UDP.
    pub protocol: Protocol,
}

impl PortMapping {
    /// The IPv4 address at which the kernel translates the port; `None` for every one. A port of an
    /// IPv6 address is translated at the loopback address that its clients are forwarded to.
    pub fn host(&self) -> Option<Ipv4Addr> {
        match self.host_ip? {
            IpAddr::V4(address) => Some(address).filter(|address| !address.is_unspecified()),
            IpAddr::V6(address) => Some(loopback_for(address)),
        }
    }

    /// The host's addresses: for a port of every address, `0.0.0.0` and `::`.
    pub fn addresses(&self) -> Vec<IpAddr> {
        match self.host_ip {
            Some(address) => vec![address],
            None => vec![Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()],
        }
    }

    /// The host's port at the first of its [`addresses`](Self::addresses).
    pub fn host_address(&self) -> SocketAddr {
        let address = self.host_ip.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        SocketAddr::new(address, self.host_port)
    }

    /// A mapping for each of its [`addresses`](Self::addresses).
    pub fn by_address(self) -> impl Iterator<Item = PortMapping> {
        self.addresses()
            .into_iter()
            .map(move |address| PortMapping {
                host_ip: Some(address),
                ..self
            })
    }
}

/// The loopback addresses to which IPv6 clients are forwarded.
pub const FORWARDING_TARGETS: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(127, 128, 0, 0), 9);

/// The address in 127.128.0.0/9 that stands for an IPv6 address of the host in the port maps. It is
/// the remainder by a prime, so that addresses that differ in few digits don't share one.
pub(crate) fn loopback_for(address: Ipv6Addr) -> Ipv4Addr {
    const PRIME: u128 = (1 << 23) - 15;
    Ipv4Addr::from(u32::from(FORWARDING_TARGETS.addr()) + (u128::from(address) % PRIME) as u32)
}

impl fmt::Display for PortMapping {
    /// Formats the mapping as `docker ps` does: `0.0.0.0:8080->80/tcp`, `[::1]:8080->80/tcp`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}->{}/{}",
            self.host_address(),
            self.container_port,
            self.protocol
        )
    }
}

/// What [`Networks::connect`](crate::Networks::connect) is asked for.
#[derive(Debug)]
pub struct EndpointSpec<'a> {
    /// The owner's id (at most 64 of `[A-Za-z0-9_.-]`). One id may be connected to several
    /// networks.
    pub id: &'a str,
    /// The namespace that gets the interface.
    pub netns: &'a OwnedFd,
    /// The network's name or id.
    pub network: &'a str,
    /// The interface's name in the namespace, e.g. `eth0`.
    pub ifname: &'a str,
    /// The name that the network's other endpoints find it by.
    pub hostname: String,
    /// Further names; several endpoints may share one.
    pub aliases: Vec<String>,
    /// Name servers for names outside its networks; if empty, the host's are used.
    pub dns: Vec<IpAddr>,
    /// A fixed address; `None` takes the next free one.
    pub ip: Option<Ipv4Addr>,
    /// A fixed IPv6 address; `None` leaves the choice to the network.
    pub ip6: Option<Ipv6Addr>,
    /// Further addresses, which are not routed.
    pub link_local_ips: &'a [IpAddr],
    /// Its own names for other endpoints.
    pub links: &'a [ContainerLink],
    /// Paths below /proc/sys, with `IFNAME` in place of the interface, and their values.
    pub sysctls: &'a [(String, String)],
    /// The address to take if none is fixed and it is free. Networks of the cluster ignore it.
    pub former_ip: Option<Ipv4Addr>,
    /// A fixed Ethernet address; `None` takes one that follows from the IPv4 address.
    pub mac: Option<[u8; 6]>,
    /// Ports to publish, with every host port chosen (see
    /// [`Networks::reserve_ports`](crate::Networks::reserve_ports)).
    pub ports: Vec<PortMapping>,
    /// Whether the cluster has asked for it: it may join networks of the cluster that are not
    /// attachable.
    pub of_cluster: bool,
    /// Whether it may reach the metadata service of a cloud.
    pub cloud_metadata: bool,
}

/// What a successful connect gives.
#[derive(Debug, Clone)]
pub struct Attachment {
    /// The endpoint as recorded.
    pub endpoint: Endpoint,
    /// The network it joined.
    pub network: Network,
    /// Warnings for the user, one sentence each.
    pub warnings: Vec<String>,
}

/// A connected endpoint, as recorded until it is disconnected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    /// The owner's id.
    pub id: String,
    /// The network's name.
    pub network: String,
    /// The network's id.
    pub network_id: String,
    /// Whether the network has no way out.
    #[serde(default)]
    pub internal: bool,
    /// The interface's name in the namespace.
    pub ifname: String,
    /// The name of the pair's other end, on the host. With macvlan and ipvlan, the alias of the
    /// interface.
    pub host_ifname: String,
    /// The name that others find it by.
    pub hostname: String,
    /// Further names of the endpoint.
    #[serde(default)]
    pub aliases: Vec<String>,
    /// Name servers for names outside its networks; if empty, the host's are used.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dns: Vec<IpAddr>,
    /// The inode of its network namespace.
    #[serde(default)]
    pub netns: u64,
    /// The IPv4 address of the endpoint.
    pub ip: Ipv4Addr,
    /// Its IPv6 address, if the network has IPv6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ipv6: Option<Ipv6Addr>,
    /// The subnet's prefix length.
    pub prefix_len: u8,
    /// The host's address on the bridge that it sends by.
    pub gateway: Ipv4Addr,
    /// Six bytes in hexadecimal with colons.
    pub mac: String,
    /// The MTU in bytes.
    pub mtu: u32,
    /// The ports that the endpoint publishes.
    #[serde(default)]
    pub ports: Vec<PortMapping>,
    /// Whether it may reach the metadata service of a cloud.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cloud_metadata: bool,
    /// When it was connected.
    pub connected: jiff::Timestamp,
    /// Its own names for other endpoints.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<ContainerLink>,
    /// Its network, if that was created on this host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) definition: Option<Box<Network>>,
    /// Where its namespace can be opened while it is being connected.
    #[serde(default)]
    pub(crate) netns_path: PathBuf,
}

impl Endpoint {
    /// Whether it is on a macvlan or ipvlan network, where the host can't reach it.
    pub fn is_direct(&self) -> bool {
        self.definition
            .iter()
            .any(|definition| definition.driver.is_direct())
    }

    /// Whether ports of the host can lead to it.
    pub fn publishes(&self) -> bool {
        !self.internal && !self.is_direct()
    }

    /// Returns the endpoint's IPv4 address, and its IPv6 address if it has one.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        std::iter::once(self.ip.into()).chain(self.ipv6.map(IpAddr::V6))
    }

    /// Where it reaches the resolver.
    pub(crate) fn name_server(&self) -> Ipv4Addr {
        if self.is_direct() {
            LOCAL_NAME_SERVER
        } else {
            self.gateway
        }
    }

    /// The gateway and prefix length of its IPv6 address.
    pub fn ipv6_route(&self) -> Option<(IpAddr, u8)> {
        let own = self.ipv6?;
        let Some(network) = &self.definition else {
            return Some((embed_ipv4(own, self.gateway).into(), 96 + self.prefix_len));
        };
        let subnet = network
            .subnets
            .iter()
            .find(|subnet| subnet.allows(own.into()))?;
        Some((subnet.router(), subnet.cidr.prefix_len()))
    }

    /// Reconstructs its network, a bridge on this host, from this record.
    pub(crate) fn recorded_network(&self) -> Network {
        if let Some(network) = &self.definition {
            return (**network).clone();
        }
        let subnet = Ipv4Net::new(self.gateway, self.prefix_len);
        Network {
            name: self.network.clone(),
            id: self.network_id.clone(),
            driver: Driver::Bridge,
            bridge: names::bridge_of(&self.network_id),
            subnet: subnet.unwrap_or(self.gateway.into()).trunc(),
            slices: Vec::new(),
            gateway: self.gateway,
            ipv6: None,
            internal: self.internal,
            attachable: false,
            encrypted: false,
            mtu: Some(self.mtu),
            labels: BTreeMap::new(),
            options: BTreeMap::new(),
            subnets: Vec::new(),
            settings: Default::default(),
            created: self.connected,
            default: false,
        }
    }
}
