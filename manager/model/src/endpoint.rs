//! What nodes need to know to reach tasks on other nodes. Managers compute it from the store; it is
//! never stored itself.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use crate::http::Page;
use crate::{Cluster, EndpointMode, Node, PortSpec};

/// A node, to others.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Peer {
    /// The node.
    #[prost(string, tag = "1")]
    pub node_id: String,
    /// The name of the node.
    #[prost(string, tag = "2")]
    pub hostname: String,
    /// Its number in the cluster, from 1; see [`Node::number`](crate::Node::number).
    #[prost(uint32, tag = "3")]
    pub number: u32,
    /// The address at which other nodes reach it, without port.
    #[prost(string, tag = "4")]
    pub address: String,
    /// The public key for encrypted networks; see
    /// [`NodeDescription::tunnel_key`](crate::NodeDescription::tunnel_key).
    #[prost(bytes = "vec", tag = "5")]
    pub tunnel_key: Vec<u8>,
    /// Whether the cluster wants the traffic of all networks encrypted between public addresses.
    /// A node without a key then exchanges none on such paths.
    #[prost(bool, tag = "6")]
    pub encrypts_public: bool,
}

impl Peer {
    /// Describes a node of a cluster to the others.
    pub fn of(node: &Node, cluster: Option<&Cluster>) -> Peer {
        let description = &node.description;
        let is_wanted = cluster.is_some_and(|cluster| cluster.spec.encrypt_public != Some(false));
        Peer {
            node_id: node.id.clone(),
            hostname: description.hostname.clone(),
            number: node.number,
            address: node.status.address.clone(),
            tunnel_key: description.tunnel_key.clone(),
            encrypts_public: is_wanted,
        }
    }

    /// Returns whether packets between two nodes may cross the Internet.
    pub fn has_public_path_to(&self, other: &Peer) -> bool {
        let is_public = |peer: &Peer| peer.address.parse().is_ok_and(is_public);
        self.node_id != other.node_id && (is_public(self) || is_public(other))
    }

    /// Returns whether two nodes send the traffic of all networks through their tunnel.
    pub fn tunnels_to(&self, other: &Peer) -> bool {
        self.encrypts_public && other.encrypts_public && self.has_public_path_to(other)
    }

    /// Returns whether two nodes must use a tunnel, and one of them has no WireGuard.
    pub fn lacks_tunnel_to(&self, other: &Peer) -> bool {
        self.tunnels_to(other) && (self.tunnel_key.is_empty() || other.tunnel_key.is_empty())
    }
}

/// Returns whether an address is an IPv4 address outside of the ranges that are not routed on the
/// Internet: those of RFC 1918, loopback, link-local, and the shared range of RFC 6598, which VPNs
/// use too.
pub fn is_public(address: IpAddr) -> bool {
    let is_shared = |address: Ipv4Addr| matches!(address.octets(), [100, 64..=127, ..]);
    match address {
        IpAddr::V4(address) => {
            !(address.is_private()
                || address.is_loopback()
                || address.is_link_local()
                || is_shared(address))
        }
        IpAddr::V6(_) => false,
    }
}

/// How a service is reached, and the tasks that serve it.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct ServiceEndpoints {
    /// The service.
    #[prost(string, tag = "1")]
    pub service_id: String,
    /// The full name of the service.
    #[prost(string, tag = "2")]
    pub name: String,
    /// Whether the service is reached by one address, or by those of its tasks.
    #[prost(enumeration = "EndpointMode", tag = "3")]
    pub mode: i32,
    /// The networks that it is attached to.
    #[prost(message, repeated, tag = "4")]
    pub networks: Vec<ServiceNetwork>,
    /// The ports that it publishes on every node.
    #[prost(message, repeated, tag = "5")]
    pub ports: Vec<PortSpec>,
    /// Id of the network by which published ports reach its tasks; empty when it publishes nothing.
    #[prost(string, tag = "6")]
    pub published_by: String,
    /// The tasks that are ready or draining, sorted by task ID.
    #[prost(message, repeated, tag = "7")]
    pub endpoints: Vec<Endpoint>,
    /// Whether tasks on the same node are preferred.
    #[prost(bool, tag = "8")]
    pub prefer_local: bool,
    /// Labels of the service that begin with `mini.`: rules of the HTTP ingress among them.
    #[prost(btree_map = "string, string", tag = "9")]
    pub options: BTreeMap<String, String>,
    /// How long a task may keep its open connections while it drains, in milliseconds; `None` for
    /// 10 s.
    #[prost(uint64, optional, tag = "10")]
    pub drain_ms: Option<u64>,
    /// The automatic certificates of the service. Nodes keep them in memory only.
    #[prost(message, optional, tag = "11")]
    pub site_keys: Option<crate::site::SiteKeys>,
    /// Whether all tasks get the same share, however far away they are.
    #[prost(bool, tag = "12")]
    pub balance_evenly: bool,
    /// The tasks that run but are not ready yet, sorted by task ID; their `state` means nothing.
    /// The service's names lead to them while it has no others. Published ports never do.
    #[prost(message, repeated, tag = "13")]
    pub starting: Vec<Endpoint>,
    /// Whether no task is ready because one was stopped for its successor. New connections to the
    /// virtual addresses wait meanwhile.
    #[prost(bool, tag = "14")]
    pub awaits_successor: bool,
    /// The side of a release that is not current.
    #[prost(message, optional, tag = "15")]
    pub standby: Option<StandbySide>,
    /// The front page before a release. A new task gets no visitors while its own is worse.
    #[prost(message, optional, tag = "16")]
    pub expected_page: Option<Page>,
    /// The slots whose tasks have [addresses of their own](crate::Task::own_addresses), in order.
    #[prost(message, repeated, tag = "17")]
    pub members: Vec<MemberEndpoint>,
}

/// A member of a group. It has its names and addresses whether or not it runs.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct MemberEndpoint {
    /// Its host name and the name of its container, as far as it has these.
    #[prost(string, repeated, tag = "1")]
    pub names: Vec<String>,
    /// Its IPv4 address on each network.
    #[prost(message, repeated, tag = "2")]
    pub addresses: Vec<crate::VirtualAddress>,
    /// The ID of the node to which these are routed; empty before it has had one.
    #[prost(string, tag = "3")]
    pub node_id: String,
    /// Whether a process has the addresses.
    #[prost(enumeration = "MemberState", tag = "4")]
    pub state: i32,
    /// Whether it is the only slot of its service, whose names are then its own too.
    #[prost(bool, tag = "5")]
    pub is_whole_service: bool,
}

/// Whether a member of a group can be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum MemberState {
    /// It has no process, so connections to it are refused.
    Absent = 0,
    /// Its process runs, although it may not be ready.
    Live = 1,
    /// Its process ran when its node stopped answering the managers.
    Lost = 2,
}

/// A service on the side of a release that is not current: the new version before the switch, and
/// the old one after it. Its site is probed, but gets no visitors.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct StandbySide {
    /// The IDs of the revisions whose tasks reach this side at the service's virtual addresses.
    /// There are none if both sides call the same tasks.
    #[prost(string, repeated, tag = "1")]
    pub callers: Vec<String>,
    /// Its tasks that are ready, sorted by task ID.
    #[prost(message, repeated, tag = "2")]
    pub endpoints: Vec<Endpoint>,
    /// Its tasks that run but are not ready yet, sorted by task ID.
    #[prost(message, repeated, tag = "3")]
    pub starting: Vec<Endpoint>,
    /// The ports that it publishes while it is current.
    #[prost(message, repeated, tag = "4")]
    pub ports: Vec<PortSpec>,
    /// The labels that it has while it is current, as in [`ServiceEndpoints::options`].
    #[prost(btree_map = "string, string", tag = "5")]
    pub options: BTreeMap<String, String>,
}

impl ServiceEndpoints {
    /// Returns the published ports of both sides.
    pub fn all_ports(&self) -> impl Iterator<Item = &PortSpec> {
        let standby = self.standby.iter().flat_map(|side| &side.ports);
        self.ports.iter().chain(standby)
    }
}

/// A service on a network.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct ServiceNetwork {
    /// The network.
    #[prost(string, tag = "1")]
    pub network_id: String,
    /// Its virtual address; empty where it has none.
    #[prost(string, tag = "2")]
    pub vip: String,
    /// Names that it is found by: its full name, its name within the stack, aliases.
    #[prost(string, repeated, tag = "3")]
    pub names: Vec<String>,
}

/// A task that serves.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Endpoint {
    /// The task.
    #[prost(string, tag = "1")]
    pub task_id: String,
    /// What people call it: `web.1`.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The ID of the task's node.
    #[prost(string, tag = "3")]
    pub node_id: String,
    /// Whether it is given new connections.
    #[prost(enumeration = "EndpointState", tag = "4")]
    pub state: i32,
    /// The addresses of the task.
    #[prost(message, repeated, tag = "5")]
    pub addresses: Vec<EndpointAddress>,
    /// The host name that its service sets; empty if it sets none.
    #[prost(string, tag = "6")]
    pub hostname: String,
    /// The [version](crate::Revision::version) that the task runs, if the ingress serves it.
    #[prost(string, optional, tag = "7")]
    pub version: Option<String>,
    /// Whether it is about to stop. A task also counts as draining if its node doesn't answer.
    #[prost(enumeration = "EndpointRole", tag = "8")]
    pub role: i32,
    /// The name that Docker Compose would give its container; empty if it has Swarm's names.
    #[prost(string, tag = "42")]
    pub container_name: String,
}

/// Which requests the HTTP ingress may send to a task.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "lowercase")]
#[repr(i32)]
pub enum EndpointRole {
    /// Any request, if it is ready or no other task is.
    Active = 0,
    /// No new request, because it is about to stop.
    Withdrawn = 1,
    /// Only requests for files that the other tasks lack.
    Reserve = 2,
    /// Probes, and requests for files that the other tasks lack.
    Standby = 3,
}

/// The address of a task on a network.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct EndpointAddress {
    /// The network.
    #[prost(string, tag = "1")]
    pub network_id: String,
    /// The address, without prefix length.
    #[prost(string, tag = "2")]
    pub address: String,
}

/// Whether a task is given new connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum EndpointState {
    /// The task is given new connections.
    Ready = 0,
    /// Keeps existing connections, and only gets new ones while no task is ready.
    Draining = 1,
}
