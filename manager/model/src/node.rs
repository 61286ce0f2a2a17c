//! A machine of the cluster.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use spec::Timestamp;

use crate::hosts::NodeHosts;
use crate::{Meta, NodeStorage, Platform};

/// A machine of the cluster.
#[derive(Clone, PartialEq, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct Node {
    /// Given by the certificate authority, never used again.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// The wanted configuration of the node.
    #[prost(message, required, tag = "3")]
    pub spec: NodeSpec,
    /// What it says of itself.
    #[prost(message, required, tag = "4")]
    pub description: NodeDescription,
    /// What the leader sees of it.
    #[prost(message, required, tag = "5")]
    pub status: NodeStatus,
    /// The certificate that the node was last given.
    #[prost(message, required, tag = "6")]
    pub certificate: Certificate,
    /// Its place in the managers' group, when it has one.
    #[prost(message, optional, tag = "7")]
    pub member: Option<ManagerMember>,
    /// The lowest free number from 1, allocated by the managers; 0 before. Packet marks identify
    /// nodes by it.
    #[prost(uint32, tag = "8")]
    pub number: u32,
    /// Since when it is leaving the cluster or being removed; `None` otherwise. Its tasks stop
    /// before their successors start. A manager that doesn't know this field drains the node.
    #[prost(message, optional, tag = "9")]
    pub leaving_since: Option<Timestamp>,
    /// Whether it waits for approval. Until then it gets no tasks, and only the addresses of the
    /// managers.
    #[prost(bool, tag = "10")]
    pub pending: bool,
    /// Its last report of volumes and paths; `None` before the first one.
    #[prost(message, optional, tag = "11")]
    pub storage: Option<NodeStorage>,
}

/// The spec of a node.
#[derive(Clone, PartialEq, prost::Message)]
pub struct NodeSpec {
    /// Labels for placement.
    #[prost(btree_map = "string, string", tag = "1")]
    pub labels: BTreeMap<String, String>,
    /// The role of the node: worker or manager.
    #[prost(enumeration = "NodeRole", tag = "2")]
    pub role: i32,
    /// Whether it is given tasks.
    #[prost(enumeration = "Availability", tag = "3")]
    pub availability: i32,
    /// Whether it is a witness: a manager that only votes. It stays drained, and keeps no images.
    /// In a request, `None` means no change.
    #[prost(bool, optional, tag = "4")]
    pub witness: Option<bool>,
}

impl NodeSpec {
    /// Returns whether the node is a witness.
    pub fn is_witness(&self) -> bool {
        self.witness == Some(true)
    }

    /// Makes the node a witness.
    pub fn make_witness(&mut self) {
        self.set_role(NodeRole::Manager);
        self.set_availability(Availability::Drain);
        self.witness = Some(true);
    }

    /// Returns the role for people: `worker`, `manager` or `witness`.
    pub fn role_name(&self) -> String {
        if self.is_witness() {
            "witness".to_owned()
        } else {
            self.role().to_string()
        }
    }
}

/// What a node reports about itself when it registers.
///
/// Nothing here is verified, except that no other node has the same name. A compromised node can
/// report anything.
#[derive(Clone, PartialEq, prost::Message)]
pub struct NodeDescription {
    /// Its name, which no other active node has.
    #[prost(string, tag = "1")]
    pub hostname: String,
    /// Operating system and architecture.
    #[prost(message, required, tag = "2")]
    pub platform: Platform,
    /// What it can give.
    #[prost(message, required, tag = "3")]
    pub resources: Resources,
    /// Version of its daemon.
    #[prost(string, tag = "4")]
    pub version: String,
    /// Labels from its own configuration.
    #[prost(btree_map = "string, string", tag = "5")]
    pub labels: BTreeMap<String, String>,
    /// The highest feature level that its daemon understands.
    #[prost(uint32, tag = "6")]
    pub feature_level: u32,
    /// Its public key for encrypted networks (X25519, 32 bytes). Empty if it doesn't support
    /// encryption.
    #[prost(bytes = "vec", tag = "7")]
    pub tunnel_key: Vec<u8>,
    /// Ranges that its host uses: addresses, routes, local networks, name servers. Networks of the
    /// cluster avoid them.
    #[prost(message, repeated, tag = "8")]
    pub used_ranges: Vec<AddressRange>,
    /// The release of its kernel, as `uname -r` prints it.
    #[prost(string, tag = "9")]
    pub kernel: String,
}

/// An IPv4 range. Numbers, not text, because managers compare those of thousands of nodes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct AddressRange {
    /// The first address.
    #[prost(uint32, tag = "1")]
    pub first: u32,
    /// The length of the prefix, in bits.
    #[prost(uint32, tag = "2")]
    pub prefix_length: u32,
}

/// What a node has.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct Resources {
    /// The number of processors, in billionths.
    #[prost(int64, tag = "1")]
    pub nano_cpus: i64,
    /// Memory, in bytes.
    #[prost(int64, tag = "2")]
    pub memory_bytes: i64,
}

impl Resources {
    /// Returns the sum of both.
    #[must_use]
    pub fn plus(self, other: Resources) -> Resources {
        Resources {
            nano_cpus: self.nano_cpus.saturating_add(other.nano_cpus),
            memory_bytes: self.memory_bytes.saturating_add(other.memory_bytes),
        }
    }

    /// Returns the larger amount of each resource.
    #[must_use]
    pub fn at_least(self, other: Resources) -> Resources {
        Resources {
            nano_cpus: self.nano_cpus.max(other.nano_cpus),
            memory_bytes: self.memory_bytes.max(other.memory_bytes),
        }
    }
}

/// The leader's view of a node.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct NodeStatus {
    /// Whether the node answers.
    #[prost(enumeration = "NodeState", tag = "1")]
    pub state: i32,
    /// The reason for the state, if it isn't obvious.
    #[prost(string, tag = "2")]
    pub message: String,
    /// The address that it came from, without port.
    #[prost(string, tag = "3")]
    pub address: String,
    /// Whether it has stopped answering, but has not missed enough heartbeats to be down. It keeps
    /// its tasks, but gets no new tasks and no traffic.
    #[prost(bool, tag = "4")]
    pub unreachable: bool,
    /// Whether it has been down for so long that the leases of its tasks have expired.
    #[prost(bool, tag = "5")]
    pub fenced: bool,
    /// Whether the packets of tasks don't pass between it and other nodes. It gets no new tasks
    /// that have a network of the cluster.
    #[prost(bool, tag = "6")]
    pub cut_off: bool,
    /// Whether it has hardly any memory left. It only gets the tasks that no other node can run.
    #[prost(bool, tag = "7")]
    pub short_of_memory: bool,
    /// Whether it was a manager until the cluster was restored or forced to continue without it,
    /// and has not registered since. Its disk may still hold the old cluster.
    #[prost(bool, tag = "20")]
    pub former_manager: bool,
    /// The host that is this node, and its clones; `None` until one has registered.
    #[prost(message, optional, boxed, tag = "21")]
    pub hosts: Option<Box<NodeHosts>>,
    /// The Raft index up to which the cluster has the log of a former manager. Later entries of
    /// that log exist only there.
    #[prost(uint64, tag = "22")]
    pub shared_log_end: u64,
    /// The Raft term of the entry at that index.
    #[prost(uint64, tag = "24")]
    pub shared_log_term: u64,
    /// Whether a former manager has come back with later entries, and was refused.
    #[prost(bool, tag = "23")]
    pub has_later_entries: bool,
    /// The shutdown of its host, from its beginning until the node is back.
    #[prost(message, optional, tag = "30")]
    pub shutdown: Option<NodeShutdown>,
}

impl NodeStatus {
    /// Whether other nodes send traffic to its tasks.
    pub fn gets_traffic(&self) -> bool {
        !self.state().is_away() && !self.unreachable
    }
}

/// How far the shutdown of a node's host is.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct NodeShutdown {
    /// When the leader learned of it.
    #[prost(message, required, tag = "1")]
    pub since: Timestamp,
    /// The IDs of the services whose tasks on the node stop without waiting for a successor.
    #[prost(string, repeated, tag = "2")]
    pub stopped_services: Vec<String>,
    /// Whether the node has reported [`ShutdownPhase::Finished`].
    #[prost(bool, tag = "3")]
    pub is_finished: bool,
    /// Whether nothing stops yet, because a group can't do without its members on the node.
    #[prost(bool, tag = "4")]
    pub is_held: bool,
}

/// The phase of its host's shutdown, as a node reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum ShutdownPhase {
    /// The host is not shutting down.
    Running = 0,
    /// Its tasks have to move or stop.
    Stopping = 1,
    /// Its containers have stopped, and it has nothing more to send to replicas.
    Finished = 2,
}

/// The certificate that a node was last given.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct Certificate {
    /// The serial number of the certificate, in hexadecimal.
    #[prost(string, tag = "1")]
    pub serial: String,
    /// The role that it vouches for.
    #[prost(enumeration = "NodeRole", tag = "2")]
    pub role: i32,
    /// End of its life.
    #[prost(message, required, tag = "3")]
    pub not_after: Timestamp,
    /// SHA-256 of the root that issued it, hexadecimal.
    #[prost(string, tag = "4")]
    pub issuer: String,
    /// Beginning of its life.
    #[prost(message, required, tag = "5")]
    pub not_before: Timestamp,
    /// SHA-256 of its public key, hexadecimal.
    #[prost(string, tag = "6")]
    pub key_digest: String,
}

/// A manager's place in the Raft group.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct ManagerMember {
    /// Drawn when it joined; never used again.
    #[prost(uint64, tag = "1")]
    pub raft_id: u64,
    /// `host:port` where the others reach it.
    #[prost(string, tag = "2")]
    pub address: String,
}

/// The role of a node: worker or manager. Managers are workers too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum NodeRole {
    /// The node runs tasks.
    Worker = 0,
    /// The node also keeps the state of the cluster, and takes part in decisions.
    Manager = 1,
}

/// Whether a node is given tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Availability {
    /// The node is given tasks.
    Active = 0,
    /// The node is given no new tasks.
    Pause = 1,
    /// The node is given no tasks, and those that it has are moved.
    Drain = 2,
}

/// Whether a node answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum NodeState {
    /// The node was not seen yet, or not since the last change of the leader.
    Unknown = 0,
    /// The node answers.
    Ready = 1,
    /// The node doesn't answer. Its tasks may still be running.
    Down = 2,
    /// It has stopped its tasks and left.
    Disconnected = 3,
}

impl NodeState {
    /// Whether it is down or has left.
    pub fn is_away(self) -> bool {
        matches!(self, NodeState::Down | NodeState::Disconnected)
    }
}

impl fmt::Display for NodeRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            NodeRole::Worker => "worker",
            NodeRole::Manager => "manager",
        })
    }
}

impl fmt::Display for Availability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Availability::Active => "active",
            Availability::Pause => "pause",
            Availability::Drain => "drain",
        })
    }
}

impl fmt::Display for NodeState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            NodeState::Unknown => "unknown",
            NodeState::Ready => "ready",
            NodeState::Down => "down",
            NodeState::Disconnected => "disconnected",
        })
    }
}

/// A name that is not one of the allowed ones.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what} `{word}` is not one of {choices}")]
pub struct UnknownName {
    what: &'static str,
    word: String,
    choices: &'static str,
}

impl FromStr for NodeRole {
    type Err = UnknownName;

    fn from_str(word: &str) -> Result<Self, UnknownName> {
        match word {
            "worker" => Ok(NodeRole::Worker),
            "manager" => Ok(NodeRole::Manager),
            _ => Err(UnknownName {
                what: "role",
                word: word.to_owned(),
                choices: "worker, manager",
            }),
        }
    }
}

impl FromStr for Availability {
    type Err = UnknownName;

    fn from_str(word: &str) -> Result<Self, UnknownName> {
        match word {
            "active" => Ok(Availability::Active),
            "pause" => Ok(Availability::Pause),
            "drain" => Ok(Availability::Drain),
            _ => Err(UnknownName {
                what: "availability",
                word: word.to_owned(),
                choices: "active, pause, drain",
            }),
        }
    }
}
