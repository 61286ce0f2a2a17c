//! Backups of this host's volumes. Another process works on the repository: see the crate `backup`.
//! The rules are in [`safeguards::backup`].

mod drill;
mod job;
mod mounts;
mod owners;
mod save;

pub use job::{Author, BackupTarget, CancelOnDrop, Cancellation, NestedVolume};
pub(super) use job::{JobGuard, directory};
pub use save::BackupResults;
