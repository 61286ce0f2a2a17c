//! A cluster on one machine, for tests. Each node has its own network, mount and UTS namespace. A
//! switch in another namespace connects them.
//!
//! [`Labs`] is a directory of labs: [`Labs::up`] starts a lab, [`Labs::open`] opens it in a later
//! command, and [`Labs::down`] removes it. A [`Plan`] has its names, addresses, files and command
//! lines. The caller provides a [`Cluster`] to form the cluster.
//!
//! Invariants:
//! - The machine's own network is not changed: no links, routes, rules or sysctls.
//! - A lab only has its directory and its cgroups `mini-LAB-NODE`. All processes of a host are in
//!   these cgroups, so [`Labs::down`] finds them without a record, even if the lab was killed while
//!   it was starting.
//! - A single process, the holder, keeps a host's namespaces. It is the parent of the daemon, so it
//!   never signals a reused PID.

#![forbid(unsafe_code)]

mod cgroups;
mod cluster;
mod defaults;
mod enter;
mod error;
mod host;
mod labs;
mod link;
mod logs;
mod partition;
mod plan;
mod record;
mod up;
mod verbs;

pub use cluster::{Cluster, ClusterResult, Tokens};
pub use defaults::{DEFAULT_NAME, DEFAULT_ROOT};
pub use error::{Error, Result};
pub use host::serve as serve_host;
pub use labs::{Lab, Labs};
pub use link::{CITIES, Link};
pub use logs::copy_log;
pub use network::Ipv4Net;
pub use partition::cuts;
pub use plan::{Node, Plan, Role, Spec};
pub use verbs::{Condition, NodeView};
