#![forbid(unsafe_code)]
//! Runs the services of compose files as containers of one host, without a daemon.
//!
//! The containers, networks and volumes of a project have Docker Compose's names and labels, and
//! they are all its state. So a command that is killed leaves nothing that the next one can't read.
//! Only a rollback needs more: the `history` of its deployments.
//!
//! Pure functions decide: what a command acts on (`scope`), what a container should be (`desired`),
//! the next step for one replica (`step`), and whether something is ready (`readiness`). A
//! [`Runner`] carries that out, with one thread for each service. The rules that a cluster has too
//! come from `orchestrator` and `model`: the order of services, how many replicas meet a condition,
//! the pace of an update (`rollout`), and what a new container has to prove (`proof`).

mod changes;
mod converge;
mod desired;
mod downtime;
mod dry_run;
mod error;
mod handover;
mod history;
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
mod proof;
mod readiness;
mod replica;
mod requests;
mod resources;
mod restored;
mod result;
mod rollback;
mod rollout;
mod runner;
mod scope;
mod sent_files;
mod site;
mod snapshots;
mod step;
mod stopping;
mod up;
mod updates;
mod writers;

pub use desired::{build_order, replicas, select};
pub use downtime::end_downtime;
pub use error::{Error, Result};
pub use history::{Deployment, Rollback, Version, Versions};
pub use inherit::own_volumes;
pub use lifecycle::{DownOptions, is_on};
pub use options::{Recreate, UpOptions};
pub use rollback::RollbackTarget;
pub use runner::{Event, Runner, is_active};
pub use scope::{RemoveImages, Selection, Verb};
pub use snapshots::expire_snapshots;
pub use stopping::{finish_retirement, run_stop_hooks};
pub use updates::{PreparedUpdate, tagged_services};
