//! The rules for the nodes on which the tasks of a service run.

/// Where tasks may run.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Placement {
    /// `node.labels.disk == ssd`: all must hold.
    #[prost(string, repeated, tag = "1")]
    pub constraints: Vec<String>,
    /// Spread evenly over the values of these, most important first.
    #[prost(message, repeated, tag = "2")]
    pub preferences: Vec<SpreadPreference>,
    /// Most tasks of the service on one node; 0 for any number.
    #[prost(uint64, tag = "3")]
    pub max_replicas_per_node: u64,
    /// Platforms that its image runs on; none for any.
    #[prost(message, repeated, tag = "4")]
    pub platforms: Vec<Platform>,
    /// Whether running tasks are moved to nodes that have fewer.
    #[prost(bool, tag = "5")]
    pub rebalance: bool,
    /// Whether tasks may start on any node, whatever they have left in volumes and bind mounts.
    #[prost(bool, tag = "6")]
    pub stateless: bool,
    /// Whether tasks need a lease, so that a slot never has two of them running.
    #[prost(bool, tag = "7")]
    pub at_most_one: bool,
}

/// The beginning of the constraint that keeps tasks on one node.
const ON_NODE: &str = "node.id==";

impl Placement {
    /// Keeps the tasks on the node with this ID, by a constraint.
    pub fn keep_on(&mut self, node_id: &str) {
        self.constraints.push(format!("{ON_NODE}{node_id}"));
    }

    /// Returns the ID of the node that the tasks [are kept on](Self::keep_on).
    pub fn kept_on(&self) -> Option<&str> {
        let mut constraints = self.constraints.iter();
        constraints.find_map(|constraint| constraint.strip_prefix(ON_NODE))
    }
}

/// Tasks are spread evenly over the values of a label.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct SpreadPreference {
    /// The node attribute, such as `node.labels.zone`, `engine.labels.rack` or `node.hostname`.
    #[prost(string, tag = "1")]
    pub over: String,
    /// The maximum difference between two values. Tasks wait rather than exceed it. 0 for a
    /// preference only.
    #[prost(uint32, tag = "2")]
    pub max_skew: u32,
}

/// Operating system and architecture, as in the OCI image specification.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Platform {
    /// The operating system, such as `linux`.
    #[prost(string, tag = "1")]
    pub os: String,
    /// The architecture, such as `amd64` or `arm64`.
    #[prost(string, tag = "2")]
    pub architecture: String,
}
