//! Work on volumes that takes time, and goes on under a new leader.

use std::collections::BTreeMap;
use std::fmt;

use safeguards::backup::{BackupJob, SafetyOverride};
use spec::Timestamp;

use super::backups::{BackupResult, StoredBackup};
use crate::{Meta, Service};

/// What a person or the managers want done.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct VolumeRequest {
    /// The kind of operation that is requested.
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
    /// The name of a snapshot.
    #[prost(string, tag = "5")]
    pub snapshot: String,
    /// The ID of the service whose release waits for this snapshot, or of the deployment for which
    /// this restore makes a snapshot the volume. A snapshot without a name has the ID of the stack
    /// whose next release is being built. Only the managers set it.
    #[prost(string, optional, tag = "30")]
    pub release: Option<String>,
    /// A restore uses the last backup until this time; `None` if it doesn't.
    #[prost(message, optional, tag = "6")]
    pub at: Option<Timestamp>,
    /// Restore or back up only this volume, although others belong with it.
    #[prost(bool, tag = "7")]
    pub only: bool,
    /// Also restore the other volumes that belong with this one.
    #[prost(bool, tag = "8")]
    pub all: bool,
    /// The longest pause for a snapshot; 0 for what the containers say.
    #[prost(uint64, tag = "9")]
    pub max_pause_ms: u64,
    /// A restore uses the backup whose ID begins like this; may be empty.
    #[prost(string, tag = "10")]
    pub backup_id: String,
    /// A restore takes the files of the volume with this name; empty for its own. Without a
    /// snapshot or a backup, it takes them as they are now.
    #[prost(string, tag = "11")]
    pub source: String,
    /// A restore leaves the nested volumes out.
    #[prost(bool, tag = "12")]
    pub ignore_mounts: bool,
    /// What a backup is allowed to do.
    #[prost(enumeration = "StoredOverride", tag = "13")]
    pub safety_override: i32,
    /// A drill runs this shell command in place of its usual check.
    #[prost(string, optional, tag = "14")]
    pub check: Option<String>,
}

/// The stored form of an optional [`SafetyOverride`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum StoredOverride {
    /// No safety check is overridden.
    None = 0,
    /// See [`SafetyOverride::TakeOver`].
    TakeOver = 1,
    /// See [`SafetyOverride::StartOver`].
    StartOver = 2,
    /// See [`SafetyOverride::AcceptSize`].
    AcceptSize = 3,
}

impl From<Option<SafetyOverride>> for StoredOverride {
    fn from(safety_override: Option<SafetyOverride>) -> StoredOverride {
        match safety_override {
            None => StoredOverride::None,
            Some(SafetyOverride::TakeOver) => StoredOverride::TakeOver,
            Some(SafetyOverride::StartOver) => StoredOverride::StartOver,
            Some(SafetyOverride::AcceptSize) => StoredOverride::AcceptSize,
        }
    }
}

impl From<StoredOverride> for Option<SafetyOverride> {
    fn from(stored: StoredOverride) -> Option<SafetyOverride> {
        match stored {
            StoredOverride::None => None,
            StoredOverride::TakeOver => Some(SafetyOverride::TakeOver),
            StoredOverride::StartOver => Some(SafetyOverride::StartOver),
            StoredOverride::AcceptSize => Some(SafetyOverride::AcceptSize),
        }
    }
}

impl VolumeRequest {
    /// Whether it needs the repository of a volume's backups.
    pub fn uses_backups(&self) -> bool {
        match self.kind() {
            OperationKind::Restore => {
                self.snapshot.is_empty() && (self.at.is_some() || !self.backup_id.is_empty())
            }
            kind => kind == OperationKind::ListBackups || kind.is_backup_job(),
        }
    }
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
    Failover = 6,
    /// Replaces volumes by snapshots or backups.
    Restore = 7,
    /// Reads the backups of a volume back.
    Verify = 8,
    /// Starts the image of a volume's service on its last backup.
    Drill = 9,
}

/// The phases of an operation, in order. One that relocates nothing only has the first, but the
/// snapshot before a release also has `Stop` and `Finish`.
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
#[prost(prost_path = "crate::wire")]
pub struct VolumeOperation {
    /// Drawn when it was made.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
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
    /// The time when the current phase began.
    #[prost(message, required, tag = "9")]
    pub phase_since: Timestamp,
    /// The last report of the node whose turn it is.
    #[prost(message, required, tag = "10")]
    pub report: StepReport,
    /// The instant that the new copies show.
    #[prost(message, optional, tag = "11")]
    pub taken_at: Option<Timestamp>,
    /// The slots that have to run afterwards.
    #[prost(message, repeated, tag = "18")]
    pub slots: Vec<SlotRef>,
    /// Why it has failed, or why it has turned back: see [`direction`](Self::direction).
    #[prost(string, tag = "13")]
    pub error: String,
    /// What the person should know.
    #[prost(string, repeated, tag = "14")]
    pub warnings: Vec<String>,
    /// Whether a failover uses the volumes that the target still has from before they left it, and
    /// not replicas.
    #[prost(bool, tag = "15")]
    pub reuses_volumes: bool,
    /// The volumes whose files a restore takes, if they are not its own.
    #[prost(string, repeated, tag = "16")]
    pub source_ids: Vec<String>,
    /// The instant of the backup that each volume is restored from, by the ID of the volume.
    /// `taken_at` is the earliest of these.
    #[prost(btree_map = "string, message", tag = "17")]
    pub restored_to: BTreeMap<String, Timestamp>,
    /// What the drills say against these backups, by the ID of the volume.
    #[prost(btree_map = "string, string", tag = "19")]
    pub doubts: BTreeMap<String, String>,
    /// The warnings about the other backups that have passed no drill, by the ID of the volume.
    #[prost(btree_map = "string, string", tag = "20")]
    pub undrilled: BTreeMap<String, String>,
    /// The names of the jobs that have to complete again before it ends.
    #[prost(string, repeated, tag = "40")]
    pub reruns: Vec<String>,
}

/// A slot of a service. It is displayed as `db.1`, or as `db` for a global service.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SlotRef {
    /// The name of the service.
    #[prost(string, tag = "1")]
    pub service: String,
    /// The number of the slot, as in [`Task::slot`](crate::Task::slot).
    #[prost(uint64, tag = "2")]
    pub number: u64,
}

impl fmt::Display for SlotRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.number {
            0 => f.write_str(&self.service),
            number => write!(f, "{}.{number}", self.service),
        }
    }
}

/// The way in which an operation that has not ended is going.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction<'a> {
    /// It does what was asked for.
    Forward,
    /// The tasks did not start on the target of a move. Source and target have changed places, and
    /// the volumes return with all that was written in the meantime.
    Back {
        /// Why the tasks did not start.
        cause: &'a str,
    },
}

/// A node's report on its part in an operation.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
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
    /// The instant that its copies show; `None` if it makes none.
    #[prost(message, optional, tag = "6")]
    pub taken_at: Option<Timestamp>,
    /// How long it has frozen containers.
    #[prost(uint64, tag = "7")]
    pub paused_ms: u64,
    /// The backups that it has listed, oldest first.
    #[prost(message, repeated, tag = "8")]
    pub backups: Vec<StoredBackup>,
    /// How the work on the backups of each volume has gone.
    #[prost(message, repeated, tag = "9")]
    pub results: Vec<BackupResult>,
    /// How fast it sends; 0 if that is not known yet.
    #[prost(uint64, tag = "30")]
    pub bytes_per_second: u64,
}

impl OperationKind {
    /// Whether it makes backups or proves them, which may take long and can be cancelled.
    pub fn is_backup_job(self) -> bool {
        matches!(self, Self::Backup | Self::Verify | Self::Drill)
    }

    /// Whether it stops tasks, and starts them on other files.
    pub fn relocates(self) -> bool {
        matches!(self, Self::Move | Self::Failover | Self::Restore)
    }
}

impl VolumeOperation {
    /// Returns the kind of the operation.
    pub fn kind(&self) -> OperationKind {
        self.request.kind()
    }

    /// Whether it stops tasks of this service, and starts them again.
    pub fn restarts(&self, service: &Service) -> bool {
        self.slots
            .iter()
            .any(|slot| slot.service == service.spec.name)
    }

    /// Returns the job of a volume's backups that it carries out, if any.
    pub fn backup_job(&self) -> Option<BackupJob> {
        match self.kind() {
            OperationKind::ListBackups if self.automatic => Some(BackupJob::Probe),
            OperationKind::Backup => Some(BackupJob::BackUp),
            OperationKind::Verify => Some(BackupJob::ReadBack),
            OperationKind::Drill => Some(BackupJob::Drill),
            _ => None,
        }
    }

    /// Returns the way in which an operation that has not ended is going.
    pub fn direction(&self) -> Direction<'_> {
        match self.error.as_str() {
            "" => Direction::Forward,
            cause => Direction::Back { cause },
        }
    }

    /// Whether it has looked for the backups of a volume in another place than `to`.
    pub fn has_used_other_repository(&self, volume_id: &str, to: &str) -> bool {
        let mut results = self.report.results.iter();
        results.any(|result| result.volume_id == volume_id && result.to != to)
    }

    /// Whether it is a move that has turned back.
    pub fn is_moving_back(&self) -> bool {
        self.direction() != Direction::Forward
    }

    /// Whether it is a failover to the very files that are in use: a person has chosen them,
    /// although a copy or a backup is newer.
    pub fn keeps_volumes(&self) -> bool {
        self.reuses_volumes && self.from == self.to
    }

    /// Whether it takes the snapshot before a release.
    pub fn is_release_snapshot(&self) -> bool {
        self.kind() == OperationKind::Snapshot && self.request.release.is_some()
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
