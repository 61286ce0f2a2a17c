#![forbid(unsafe_code)]
//! Simulates the Raft group of the managers.
//!
//! Members use the real `consensus` and `wal`. Each has its own tokio runtime, whose clock only
//! advances when the simulation says so. Disks, network, clients and failures are simulated. All
//! random decisions, including tokio's own, follow from one seed, so the same seed always gives the
//! same history, to the last byte ([`Report::history`]).
//!
//! [`Oracle`] lists the rules that must hold. The mistakes in [`Planted`] prove that the checks can
//! fail.
//!
//! Not simulated: threads within a member, flipped bits on a disk, and members that lie.

#[cfg(not(tokio_unstable))]
compile_error!(
    "a seed gives the same world only with `--cfg tokio_unstable`: .cargo/config.toml sets it, and RUSTFLAGS in the environment overrides that"
);

mod admin;
mod checker;
mod clients;
mod faults;
mod host;
mod journal;
pub mod linear;
mod network;
mod panics;
mod plan;
mod planted;
mod power;
mod registers;
mod rng;
mod wire;
mod world;

pub use checker::{Failure, Oracle};
pub use plan::{Plan, Report};
pub use planted::Planted;
pub use registers::{Action, Reply};
pub use rng::Rng;
pub use world::run;
