//! Copies of volumes: snapshots, replicas of other hosts' volumes, and backups.
//!
//! A copy has the layout of a volume, and lies beside the volumes under a name that none can have.
//! So one rename makes a copy the volume, or the volume a copy, and a crash leaves one or the
//! other. Data that a container may have written is never deleted: it becomes a snapshot.
//!
//! ```text
//! volumes/NAME/                  volume.json, _data; backup.json if this host schedules backups;
//!                                in a cluster, copy.json with its lineage, and `captured`
//! volumes/_snapshot-ID-NAME/     the same, and copy.json: the instant that it shows, its checksum;
//!                                before a release, also the `index` of its files
//! volumes/_replica-ID/           the same; `changes` and next.json while it is being updated
//! volumes/_staged-ID-OPERATION/  what a move or a restore in a cluster is about to use
//! volumes/.RANDOM/               a draft, which is removed if its process dies
//! ```

mod backup;
mod capture;
mod freeze;
pub(crate) mod handle;
mod lineage;
mod provenance;
mod release;
mod replace;
mod replica;
mod restore;
mod sharing;
mod snapshot;
mod store;
#[cfg(test)]
mod tests;
mod transfer;

pub use backup::{Author, BackupResults, BackupTarget, CancelOnDrop, Cancellation, NestedVolume};
pub use capture::{Capture, CaptureTiming};
pub use replace::Activation;
pub use restore::{Download, Restore, RestoredData};
pub use snapshot::snapshot_name;
pub use store::{CopyInfo, Origin, Place, StoredCopy};
pub use transfer::{Sender, Wire};
