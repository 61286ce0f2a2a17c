#![forbid(unsafe_code)]
//! What is wrong with a host or a cluster.
//!
//! There is one type for that, [`Problem`], and there are two lists of it. The crate `checkup`
//! gathers the list of a host, and the leader gathers that of its cluster, in
//! `manager/server/src/handlers/diagnose/`.
//!
//! ```text
//! checkup ────┐                  ┌─ doctor, why
//!             ├─ Vec<Problem> ───┼─ the dashboard, in a browser and in a terminal
//! the leader ─┘                  └─ metrics, alerts
//! ```
//!
//! Invariant: a view only filters and prints a list. It makes no checks, and never decides by the
//! words of a problem. A new check belongs in one of the two gatherers, and then appears
//! everywhere.
//!
//! The rules that a host and a cluster share are here too: [`requests`], [`ports`], [`quorum`],
//! [`memory`] and [`exit_meaning`]. This crate reads no clock and no files.

mod consequences;
mod exit;
pub mod hints;
mod kind;
pub mod maintenance;
pub mod memory;
pub mod ports;
mod problem;
pub mod quorum;
pub mod requests;

pub use consequences::{attribute_to_dependencies, attribute_to_nodes, demote_consequences};
pub use exit::exit_meaning;
pub use kind::{Kind, Severity};
pub use problem::{Advice, Object, Problem, Subject};
