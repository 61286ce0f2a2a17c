//! The state that ties a release to its data.

use serde::{Deserialize, Serialize};

/// The snapshot that holds a volume as a deployment has left it.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message, Serialize, Deserialize)]
pub struct ReleaseSnapshot {
    /// The name of the volume.
    #[prost(string, tag = "1")]
    pub volume: String,
    /// The ID of the volume.
    #[prost(string, tag = "2")]
    pub volume_id: String,
    /// The name of the snapshot.
    #[prost(string, tag = "3")]
    pub name: String,
    /// Whether a rollback has made the snapshot the volume again.
    #[prost(bool, tag = "4")]
    pub restored: bool,
}

/// The part of a service's state that protects data during releases and rollbacks.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct ServiceRelease {
    /// The snapshot that the tasks of its newest revision wait for.
    #[prost(message, optional, tag = "1")]
    pub pending: Option<PendingSnapshot>,
    /// The name of the snapshot that was taken before its last update.
    #[prost(string, optional, tag = "2")]
    pub taken: Option<String>,
    /// The run that a rollback has left out, if other services wait for this one to complete.
    #[prost(message, optional, tag = "3")]
    pub skipped: Option<SkippedRun>,
}

/// A snapshot that is due before a service's new tasks start.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct PendingSnapshot {
    /// The name of the snapshot.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The names of the services whose volumes are copied.
    #[prost(string, repeated, tag = "2")]
    pub writers: Vec<String>,
    /// The number of the stack's last deployment before this release; 0 if there is none.
    #[prost(uint64, tag = "3")]
    pub after_deployment: u64,
    /// How far it has come.
    #[prost(enumeration = "SnapshotStage", tag = "4")]
    pub stage: i32,
    /// Why it has failed.
    #[prost(string, optional, tag = "5")]
    pub error: Option<String>,
}

/// The stages of a [`PendingSnapshot`], in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum SnapshotStage {
    /// The service waits for its dependencies.
    Waiting = 0,
    /// The volumes are copied while the old tasks run.
    Copying = 1,
    /// The update may stop an old task.
    Copied = 2,
    /// A new task could start, so the last changes are copied.
    Finishing = 3,
}

/// Identifies one run of a service that completes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct SkippedRun {
    /// The revision of the service.
    #[prost(uint64, tag = "1")]
    pub revision: u64,
    /// The number of the run; 0 if the service is not in the mode of a job.
    #[prost(uint64, tag = "2")]
    pub job_iteration: u64,
}
