#![forbid(unsafe_code)]
//! Failure detection between nodes by gossip: each node probes the others in turn, and spreads what
//! it learns (SWIM, by `foca`). All messages are encrypted with the cluster's key, so only nodes
//! can take part.
//!
//! The results are hints, earlier than a missed heartbeat. The leader checks suspected nodes
//! itself, and decides.
//!
//! - `core`: the protocol without clock and sockets;
//! - `links`: the nodes that only others can reach;
//! - `paths`: round trips, and probes of the ports and links that tasks use;
//! - `outages`: tasks that don't serve, announced by nodes that have no manager;
//! - `keys`: encryption, and the rotation of keys;
//! - `serve`: a UDP socket, a TCP listener (to exchange the complete state, also if datagrams are
//!   blocked), and timers;
//! - `pending_connections`: connections to that listener that are not authenticated yet.

mod core;
#[cfg(any(test, feature = "fuzz"))]
pub mod fuzz;
mod keys;
mod links;
mod member;
mod outages;
mod paths;
mod pending_connections;
mod serve;
mod wire;

pub use crate::core::PROBE_INTERVAL;
pub use keys::Keys;
pub use member::Liveness;
pub use paths::{Fault, OverlayLink, PathPlan, PathReport};
pub use serve::{Gossip, Options, PORT};
