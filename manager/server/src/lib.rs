#![forbid(unsafe_code)]
//! A running manager. It keeps a replica of the cluster's state, serves people and nodes, issues certificates, and runs the leader's tasks.
//!
//! A request passes three stages: [`gate`] checks the caller's access, [`forward`] sends it to the leader if another manager leads, and
//! [`services`] answers it. Decisions that need no network are pure functions beside them.
//!
//! Invariants:
//! - The role and cluster of a caller are checked for every request, against its certificate *and* the replica, because connections outlive
//!   certificates, and certificates outlive demotions.
//! - Proposals of the leader carry its term, and are void if another manager leads when they are applied.
//! - Heartbeats and resource usage never enter the log.
//! - The content of a secret is only sent to nodes whose tasks use it.

mod background;
pub mod backup;
mod clock;
mod complete_body;
mod counters;
mod dispatcher;
mod errands;
mod failure;
mod forward;
mod gate;
mod image_port;
mod image_tracker;
mod leader;
mod listener;
mod manager;
mod metrics;
mod proposer;
mod raft_runtime;
mod replica;
mod services;
mod sessions;
mod start;
mod tls;
mod transport;
mod unauthenticated;

pub use image_port::serve_nodes;
pub use listener::Listening;
pub use manager::{Manager, ManagerError, ManagerSetup, manager_addresses, timings};
pub use metrics::{Metric, MetricKind, metrics_text};
pub use replica::Replica;
#[cfg(any(test, feature = "fuzz"))]
pub use services::fuzz;
pub use services::{check_pools, check_spec, refuse_beside_majority};
pub use tls::Tls;
pub use transport::runs_elsewhere;
