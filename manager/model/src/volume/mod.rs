//! Volumes as objects of the cluster. Times are milliseconds since 1970 (UTC).

mod backups;
mod object;
mod operation;
mod orders;
mod policy;
mod writer;

pub use backups::{
    BackupFault, BackupHistory, BackupProof, BackupResult, StoredAttempt, StoredBackup,
};
pub use object::{FormerNode, Holding, Inheritance, Replica, Volume, VolumeSnapshot};
pub use operation::{
    BackupConsent, Direction, OperationKind, OperationPhase, SlotRef, StepReport, VolumeOperation,
    VolumeRequest,
};
pub use orders::{
    BackupAccess, IncomingVolumes, NestedMount, ReplicationOrder, Retirement, StandbyImage,
    StepOrder, VolumeOrders, VolumePeer,
};
pub use policy::{BackupPolicy, DrillPolicy, ReplicationPolicy, Retention, VolumePolicy};
pub use writer::VolumeWriter;

/// How long a task with a lease may run after its node has last asked the managers, in
/// milliseconds. It is long enough to find a new leader.
pub const LEASE_MS: u64 = 30_000;
