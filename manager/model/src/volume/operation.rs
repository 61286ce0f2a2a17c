//! Work on volumes that takes time, and goes on under a new leader.

use crate::Meta;

/// What a person or the managers want done.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct VolumeRequest {
    /// What.
    #[prost(enumeration = "OperationKind", tag = "1")]
    pub kind: i32,
    /// The name of the volume.
    #[prost(string, tag = "2")]
    pub volume: String,
    /// The node that has it, if several have a volume with that name; may be empty.
    #[prost(string, tag = "3")]
    pub on: String,
    /// The node that should have it afterwards; empty to let the managers choose.
    #[prost(string, tag = "4")]
    pub to: String,
    /// The name of a snapshot. Without one, a restore uses a backup.
    #[prost(string, tag = "5")]
    pub snapshot: String,
    /// A restore uses the last backup until this time.
    #[prost(int64, tag = "6")]
    pub at_ms: i64,
    /// Restore only this volume, although others were copied with it.
    #[prost(bool, tag = "7")]
    pub only: bool,
    /// Restore those too.
    #[prost(bool, tag = "8")]
    pub all: bool,
    /// The longest pause for a snapshot; 0 for what the containers say.
    #[prost(uint64, tag = "9")]
    pub max_pause_ms: u64,
}

/// The kinds of operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum OperationKind {
    /// Lists the backups of a volume.
    ListBackups = 0,
    /// Backs volumes up.
    Backup = 1,
    /// Takes snapshots.
    Snapshot = 2,
    /// Deletes a snapshot.
    RemoveSnapshot = 3,
    /// Deletes an unused volume from one node, or its replica.
    Remove = 4,
    /// Takes volumes and their tasks to another node.
    Move = 5,
    /// Makes replicas the volumes, because their node is lost.
    Promote = 6,
    /// Replaces volumes by snapshots or backups.
    Restore = 7,
}

/// The phases of an operation, in order. One that relocates nothing only has the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum OperationPhase {
    /// The target pulls images, and checks or fetches its copy.
    Prepare = 0,
    /// The source of a move sends the volumes, while their tasks run.
    Copy = 1,
    /// The tasks stop. Their successors wait from now on.
    Stop = 2,
    /// The source checks that no container uses the volumes, and for a move sends the rest.
    Finish = 3,
    /// The target makes its copies the volumes.
    Activate = 4,
    /// The volumes belong to the target, and the tasks start there.
    Start = 5,
    /// It is over. It has failed if it has an error.
    Ended = 6,
}

/// An operation on the volumes of a service. It is removed some time after its end.
#[derive(Clone, PartialEq, prost::Message)]
pub struct VolumeOperation {
    /// Drawn when it was made.
    #[prost(string, tag = "1")]
    pub id: String,
    /// Version and times.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// What was asked for.
    #[prost(message, required, tag = "3")]
    pub request: VolumeRequest,
    /// Whether the managers have begun it by themselves.
    #[prost(bool, tag = "4")]
    pub automatic: bool,
    /// The volumes, beginning with the one that was named.
    #[prost(string, repeated, tag = "5")]
    pub volume_ids: Vec<String>,
    /// The ID of the source, which has them.
    #[prost(string, tag = "6")]
    pub from: String,
    /// The ID of the target. It may be the source.
    #[prost(string, tag = "7")]
    pub to: String,
    /// How far it is.
    #[prost(enumeration = "OperationPhase", tag = "8")]
    pub phase: i32,
    /// Since when.
    #[prost(int64, tag = "9")]
    pub phase_ms: i64,
    /// The last report of the node whose turn it is.
    #[prost(message, required, tag = "10")]
    pub report: StepReport,
    /// The instant that the new copies show.
    #[prost(int64, tag = "11")]
    pub taken_ms: i64,
    /// The slots that have to run afterwards, such as `db.1`.
    #[prost(string, repeated, tag = "12")]
    pub slots: Vec<String>,
    /// Why it has failed. A move that has an error and goes on is on its way back.
    #[prost(string, tag = "13")]
    pub error: String,
    /// What the person should know.
    #[prost(string, repeated, tag = "14")]
    pub warnings: Vec<String>,
    /// Whether a promotion uses the volumes that the target still has from before they left it, and
    /// not replicas.
    #[prost(bool, tag = "15")]
    pub reuses_volumes: bool,
}

/// A node's report on its part in an operation.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct StepReport {
    /// The ID of the operation.
    #[prost(string, tag = "1")]
    pub operation: String,
    /// The phase that it is about.
    #[prost(enumeration = "OperationPhase", tag = "2")]
    pub phase: i32,
    /// Whether it has ended.
    #[prost(bool, tag = "3")]
    pub done: bool,
    /// Why it has failed.
    #[prost(string, tag = "4")]
    pub error: String,
    /// How much it has sent.
    #[prost(uint64, tag = "5")]
    pub bytes: u64,
    /// The instant that its copies show; 0 if it makes none.
    #[prost(int64, tag = "6")]
    pub taken_ms: i64,
    /// How long it has frozen containers.
    #[prost(uint64, tag = "7")]
    pub paused_ms: u64,
    /// The backups that it has made or listed, oldest first.
    #[prost(message, repeated, tag = "8")]
    pub backups: Vec<StoredBackup>,
}

/// The stored form of [`spec::backup::Backup`].
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct StoredBackup {
    /// Its ID in the repository.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The instant that it shows.
    #[prost(int64, tag = "2")]
    pub taken_ms: i64,
    /// The volume that it was made of.
    #[prost(string, tag = "3")]
    pub volume_id: String,
    /// The host that has made it.
    #[prost(string, tag = "4")]
    pub host: String,
    /// The length of its files.
    #[prost(uint64, tag = "5")]
    pub bytes: u64,
    /// What it has added to the repository.
    #[prost(uint64, tag = "6")]
    pub added_bytes: u64,
}

impl From<spec::backup::Backup> for StoredBackup {
    fn from(backup: spec::backup::Backup) -> StoredBackup {
        let spec::backup::Backup {
            id,
            taken_ms,
            volume_id,
            host,
            bytes,
            added_bytes,
        } = backup;
        StoredBackup {
            id,
            taken_ms,
            volume_id,
            host,
            bytes,
            added_bytes,
        }
    }
}

impl OperationKind {
    /// Whether it stops tasks, and starts them on other files.
    pub fn relocates(self) -> bool {
        matches!(self, Self::Move | Self::Promote | Self::Restore)
    }
}

impl VolumeOperation {
    /// Its kind.
    pub fn kind(&self) -> OperationKind {
        self.request.kind()
    }

    /// Whether it is over.
    pub fn has_ended(&self) -> bool {
        self.phase() == OperationPhase::Ended
    }

    /// The ID of the node whose turn it is.
    pub fn actor(&self) -> Option<&str> {
        match self.phase() {
            OperationPhase::Prepare | OperationPhase::Activate => Some(&self.to),
            OperationPhase::Copy | OperationPhase::Finish => Some(&self.from),
            OperationPhase::Stop | OperationPhase::Start | OperationPhase::Ended => None,
        }
    }
}
