//! Volumes as objects of the cluster. Times are milliseconds since 1970 (UTC).

mod object;
mod operation;
mod orders;
mod policy;
mod writer;

pub use object::{FormerNode, Holding, Replica, Volume, VolumeSnapshot};
pub use operation::{
    OperationKind, OperationPhase, StepReport, StoredBackup, VolumeOperation, VolumeRequest,
};
pub use orders::{
    BackupAccess, IncomingVolumes, ReplicationOrder, Retirement, StandbyImage, StepOrder,
    VolumeOrders, VolumePeer,
};
pub use policy::{BackupHistory, BackupPolicy, ReplicationPolicy, Retention, VolumePolicy};
pub use writer::VolumeWriter;

/// The feature level from which a cluster has these objects, and a node obeys leases.
pub const VOLUMES_LEVEL: u32 = 9;

/// How long a task with a lease may run after its node has last asked the managers, in
/// milliseconds. It is long enough to find a new leader.
pub const LEASE_MS: u64 = 30_000;
