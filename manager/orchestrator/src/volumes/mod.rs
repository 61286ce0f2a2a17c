//! Moves, replicates, backs up and restores volumes.
//!
//! Nodes [`report()`] what they have, and carry out the [`orders()`] that follow from the state.
//! Work that takes time is a [`VolumeOperation`](model::VolumeOperation): a person [`begin`]s it,
//! or [`reconcile`] does for a drain, a lost node or a schedule. A move, a failover and a restore
//! are *relocations*, and differ only in where the target's copy comes from:
//!
//! ```text
//! Prepare ─▶ Copy ─▶ Stop ─▶ Finish ─▶ Activate ─▶ Start ─▶ Ended
//! target     source          source    target    ▲
//!            (move)                              └ one transaction gives volumes and claims to the target
//! ```
//!
//! - Before that transaction, no task has run on the target, so a failure leaves the tasks with the
//!   source. After it, a move whose tasks don't start is undone by moving back.
//! - A node only gives a volume up when its new node has it, and deletes nothing that a container
//!   has written since. A replica is only deleted while the volume is in good order.
//! - No copy is activated, overwritten or pruned while a node that answers has a newer one
//!   (`newest`). A node that leaves hands its volumes over first ([`departure()`]).
//! - A replica is only overwritten or deleted if the volume descends from it (`descent`). A volume
//!   that has gone back in time waits for a person, and a report alone gives a node no volume.
//! - A cluster that was restored without its nodes restores their volumes by itself ([`recover`]).
//! - Files that go back bring their record along, and the jobs that it lacks run again
//!   (`provenance`).
//! - A task on a lost node counts as running until its lease has expired ([`Fences`]).
//!
//! Most tests are in `tests/sim/services/tests/simulations`.

mod application;
mod automatic;
mod backup_jobs;
mod before_release;
mod check;
mod coverage;
mod departure;
mod descent;
mod description;
mod group;
mod lease;
mod members;
mod newest;
mod obstacle;
mod orders;
mod policy;
mod progress;
mod protection;
mod provenance;
mod recovery;
mod report;
mod request;
mod restore;
mod rollback;
mod standby;
mod start;
mod status;
mod target;
#[cfg(test)]
mod tests;

pub use automatic::reconcile;
pub use before_release::prepare_snapshot;
pub(crate) use before_release::{planned_snapshots, snapshot_warnings, writers_to_snapshot};
pub use check::{InvalidBackups, check_cluster_backups, shared_store_warning};
pub(crate) use check::{PolicyError, check};
pub use departure::{EvacuationPlan, departure, leave_behind};
pub use description::describe;
pub use group::relocation_of;
pub(crate) use lease::needs_lease;
pub use lease::{Fences, holds_leases, may_lease, may_lease_volume};
pub use orders::orders;
pub(crate) use orders::upcoming_images;
pub use policy::Policies;
pub use progress::cancel;
pub use protection::ended_protection;
pub use provenance::ahead_of_code;
pub use recovery::{DataWithoutBackups, inherit, recover, unreported};
pub use report::report;
pub use request::{VolumeRequestError, backup_access, begin, create};
pub(crate) use rollback::{SnapshotCheck, check_restores, data_without_snapshot, planned_restores};
pub(crate) use standby::{Standby, standbys};
pub use status::{VolumeStatus, node_problems, periodic_jobs, service_problems, status};
