//! Volumes as objects of the cluster.

use std::time::Duration;

mod backups;
mod lineage;
mod object;
mod operation;
mod orders;
mod policy;
mod provenance;
mod writer;

pub use backups::{
    BackupFault, BackupHistory, BackupResult, BackupVerification, StoredAttempt, StoredBackup,
};
pub use lineage::{StoredLineage, StoredMark};
pub use object::{FormerNode, Inheritance, LocalCopies, Replica, Volume, VolumeSnapshot};
pub use operation::{
    Direction, OperationKind, OperationPhase, SlotRef, StepReport, StoredOverride, VolumeOperation,
    VolumeRequest,
};
pub use orders::{
    BackupAccess, ExpectedMarks, IncomingVolumes, NestedMount, ProvenanceOrder, ReplicationOrder,
    Retirement, StandbyImage, StepOrder, VolumeOrders, VolumePeer,
};
pub use policy::{BackupPolicy, DrillPolicy, ReplicationPolicy, Retention, VolumePolicy};
pub use provenance::{Rerun, StoredProvenance};
pub use writer::VolumeWriter;

/// How long a task with a lease may run after its node has last asked the managers.
/// It is long enough to find a new leader.
pub const LEASE: Duration = Duration::from_secs(30);
