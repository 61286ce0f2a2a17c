#![forbid(unsafe_code)]
//! Raft for opaque bytes.
//!
//! A group of members agrees on a sequence of *commands*. Every member applies them, in that order,
//! to its [`StateMachine`]. This crate does not know what a command means, or how members are
//! reached. The protocol is openraft's; ours are the log on disk (crate `wal`), the snapshots on
//! disk ([`snapshot`](snapshots)), and the messages' bytes ([`record`](mod@record)): types of a
//! library are never stored on disk.
//!
//! Invariants:
//! - A vote is synced to disk before it is sent, and an entry before this member acknowledges it. A
//!   leader sends entries before they are on its own disk, so after a restart it never continues to
//!   lead in its old term.
//! - A command that [`Consensus::propose`] has acknowledged is never lost while the disks of a
//!   majority survive. If the result is unknown, it returns [`ProposeError::Unknown`], neither
//!   success nor failure.
//! - Timings follow the measured round trips (`distance.rs`). They only decide how fast the group
//!   reacts, never what is correct: reads ask a majority, and rely on no lease.
//! - A Raft ID is never used again, not even by the same host.

mod barrier;
mod clock;
mod config;
mod distance;
mod force;
mod log_store;
mod machine;
mod member;
mod network;
mod node;
mod quorum;
pub mod record;
mod reversion;
mod runtime;
mod snapshots;
mod status;

pub use config::{MAX_ROUND_TRIP, Timings, TimingsError};
pub use force::{ForceError, ForcedGroup, force_new_group, read_state, seed_group};
pub use machine::{MachineError, Position, StateMachine};
pub use member::Member;
pub use network::{Rpc, SnapshotStream, Transport, TransportError};
pub use node::{
    Consensus, MembershipError, NotReady, Outcome, ProposeError, ReadError, ServeError, Setup,
    StartError,
};
pub use quorum::{quorum, tolerance};
pub use reversion::Divergence;
pub use runtime::seed_simulation;
pub use snapshots::{SnapshotError, SnapshotStore};
pub use status::{Leadership, MemberRole, MemberStatus, Status};

#[cfg(test)]
mod tests;
