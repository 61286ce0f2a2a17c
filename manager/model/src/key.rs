//! Deploy keys: credentials that are limited to some applications.

use std::collections::BTreeMap;

use spec::Timestamp;

/// The record of a deploy key. It has nothing secret: the holder has a certificate with this ID.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct DeployKey {
    /// Random, so that a new key with the same name doesn't make a revoked one valid again.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The unique name of the key.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The names of its stacks, which need not exist; sorted.
    #[prost(string, repeated, tag = "3")]
    pub stacks: Vec<String>,
    /// Whether it can only see their states and logs.
    #[prost(bool, tag = "4")]
    pub read_only: bool,
    /// What each stack may use beyond its own objects, as `KIND=VALUE`; sorted.
    #[prost(string, repeated, tag = "5")]
    pub allowances: Vec<String>,
    /// When it expires.
    #[prost(message, required, tag = "6")]
    pub expires_at: Timestamp,
    /// The actor who created the key.
    #[prost(string, tag = "7")]
    pub creator: String,
    /// The quotas that differ from the defaults, by the [name](Resource::name) of their resource.
    #[prost(btree_map = "string, uint64", tag = "8")]
    pub quotas: BTreeMap<String, u64>,
}

/// How the names of the keys of followed branches begin.
const FOLLOWER_PREFIX: &str = "follower.";

impl DeployKey {
    /// The allowance for `exec`, `debug` and `cp`, which includes that for one-off commands.
    pub const SHELL: &str = "option=shell";

    /// Whether it may open a shell in the tasks that it could deploy.
    pub fn has_shell(&self) -> bool {
        self.allowances
            .iter()
            .any(|allowance| allowance == Self::SHELL)
    }

    /// Returns the name of the key with which a followed branch is deployed to a stack.
    pub fn name_for_follower(stack: &str) -> String {
        format!("{FOLLOWER_PREFIX}{stack}")
    }

    /// Whether it is the key of a followed branch.
    pub fn is_of_follower(&self) -> bool {
        self.name.starts_with(FOLLOWER_PREFIX)
    }
}

/// The parts of a build that can reach beyond its stack, if it runs on a manager for a deploy key.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct BuildSpec {
    /// The full name of its service.
    #[prost(string, tag = "1")]
    pub service: String,
    /// The name under which the result is pushed to the cluster.
    #[prost(string, optional, tag = "2")]
    pub image: Option<String>,
    /// The images that it pulls. Most are only known while it runs, and are checked then.
    #[prost(string, repeated, tag = "3")]
    pub base_images: Vec<String>,
    /// The network of the manager that its steps join, such as `host` or `container:NAME`; `None`
    /// if they have their own network, or none.
    #[prost(string, optional, tag = "4")]
    pub network: Option<String>,
    /// The names of the resource limits that it sets, such as `nofile`.
    #[prost(string, repeated, tag = "5")]
    pub ulimits: Vec<String>,
    /// Whether its Dockerfile may give single steps the network of the manager.
    #[prost(bool, tag = "70")]
    pub host_network: bool,
}

/// Something of which a stack with a deploy key may only have so much.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    /// The number of services.
    Services,
    /// Tasks, when all services are scaled as far as they can be.
    Tasks,
    /// The number of networks.
    Networks,
    /// The number of published ports.
    Ports,
    /// The number of volumes.
    Volumes,
    /// The bytes of secrets and configs, including those of earlier deployments.
    Files,
    /// The bytes of memory of all tasks.
    Memory,
    /// The processors of all tasks, in billionths.
    Cpus,
}

impl Resource {
    /// All resources.
    pub const ALL: [Resource; 8] = [
        Resource::Services,
        Resource::Tasks,
        Resource::Networks,
        Resource::Ports,
        Resource::Volumes,
        Resource::Files,
        Resource::Memory,
        Resource::Cpus,
    ];

    /// Returns its name in `--quota NAME=AMOUNT`.
    pub fn name(self) -> &'static str {
        match self {
            Resource::Services => "services",
            Resource::Tasks => "tasks",
            Resource::Networks => "networks",
            Resource::Ports => "ports",
            Resource::Volumes => "volumes",
            Resource::Files => "files",
            Resource::Memory => "memory",
            Resource::Cpus => "cpus",
        }
    }

    /// Returns the resource with this name.
    pub fn named(name: &str) -> Option<Resource> {
        Resource::ALL.into_iter().find(|known| known.name() == name)
    }

    /// Reads an amount of it, such as `20`, `4g` or `1.5`.
    pub fn parse(self, amount: &str) -> Option<u64> {
        match self {
            Resource::Files | Resource::Memory => {
                amount.parse().ok().map(|spec::size::ByteSize(bytes)| bytes)
            }
            Resource::Cpus => {
                let cpus = amount
                    .parse::<f64>()
                    .ok()
                    .filter(|cpus| (0.0..1e9).contains(cpus))?;
                Some((cpus * 1e9).round() as u64)
            }
            _ => amount.parse().ok(),
        }
    }

    /// Writes an amount in the form that [`Resource::parse`] reads. Bytes are rounded up.
    pub fn show(self, amount: u64) -> String {
        match self {
            Resource::Files | Resource::Memory if amount.is_multiple_of(1 << 20) => {
                format!("{}m", amount >> 20)
            }
            Resource::Files | Resource::Memory => format!("{}k", amount.div_ceil(1 << 10)),
            Resource::Cpus => (amount as f64 / 1e9).to_string(),
            _ => amount.to_string(),
        }
    }
}
