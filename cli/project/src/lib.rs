#![forbid(unsafe_code)]
//! Runs the services of compose files as containers of one host, without a daemon.
//!
//! The containers, networks and volumes of a project have Docker Compose's names and labels, and
//! they are all its state. So a command that is killed leaves nothing that the next one can't read.
//!
//! Pure functions decide: what a command acts on (`scope`), what a container should be (`desired`),
//! the next step for one replica (`step`), and whether something is ready (`readiness`). A
//! [`Runner`] carries that out, with one thread for each service. The order of services, and how
//! many replicas meet a condition, come from `orchestrator`.
//!
//! A project is what Docker Compose makes, and no more. Sites, releases, rollbacks and backups need
//! `minid`, and belong to stacks.

mod converge;
mod desired;
mod dry_run;
mod error;
mod handover;
mod hooks;
mod image;
mod inherit;
pub mod labels;
mod lifecycle;
mod mounts;
mod networks;
mod one_off;
mod options;
mod pre_start;
mod readiness;
mod replica;
mod resources;
mod result;
mod runner;
mod scope;
mod step;
mod stopping;
mod up;
mod writers;

pub use desired::{build_order, replicas, select};
pub use error::{Error, Result};
pub use inherit::own_volumes;
pub use lifecycle::{DownOptions, is_on};
pub use options::{Recreate, UpOptions};
pub use runner::{Event, Runner, is_active};
pub use scope::{RemoveImages, Selection, Verb};
pub use stopping::run_stop_hooks;
