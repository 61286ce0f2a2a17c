//! A whole cluster on one thread. Each host runs the real daemon: its socket, session, manager,
//! Raft log and worker, with gRPC over TLS between them. Time, randomness, the network and
//! containers are simulated, so a minute passes in a moment, and a seed always gives the same run.
//!
//! [`simulate`] runs a test on such a [`Cluster`]. [`race()`] is the test that sends
//! [requests](Workload) while the cluster goes through a [`Transition`].
//!
//! Gossip, volumes, the ingress, the limits for unauthenticated connections, and races between the
//! threads of one daemon are not simulated.

mod checks;
mod cluster;
mod network;
mod operator;
mod race;
mod requests;
mod runtime;
mod system;
mod transitions;
mod workloads;

pub use cluster::Cluster;
pub use race::race;
pub use requests::{is_ready, request_id};
pub use runtime::{log, simulate};
pub use transitions::Transition;
pub use workloads::Workload;
