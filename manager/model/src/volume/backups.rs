//! The stored forms of the types of [`safeguards::backup`], which documents their fields.

use safeguards::backup::{Attempt, Backup, Cause, Failure, History, Outcome, Report, Verification};
use spec::Timestamp;

use super::provenance::StoredProvenance;

/// The stored form of [`Backup`].
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct StoredBackup {
    /// Its ID in the repository.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The instant that it shows.
    #[prost(message, required, tag = "2")]
    pub taken_at: Timestamp,
    /// The ID under which it was written.
    #[prost(string, tag = "3")]
    pub owner_id: String,
    /// The host that has made it.
    #[prost(string, tag = "4")]
    pub host: String,
    /// The length of its files.
    #[prost(uint64, tag = "5")]
    pub bytes: u64,
    /// What it has added to the repository.
    #[prost(uint64, tag = "6")]
    pub added_bytes: u64,
    /// Its place in the order of the backups.
    #[prost(uint64, tag = "7")]
    pub number: u64,
    /// Whether damage has destroyed some of its files.
    #[prost(bool, tag = "8")]
    pub is_incomplete: bool,
    /// The directories whose files came from nested volumes.
    #[prost(string, repeated, tag = "9")]
    pub mounts: Vec<String>,
    /// The deployment that its files belong to, if that is known.
    #[prost(message, optional, tag = "40")]
    pub provenance: Option<StoredProvenance>,
    /// Whether it has passed its last drill; `None` if it has had none.
    #[prost(bool, optional, tag = "10")]
    pub passed_drill: Option<bool>,
}

/// The stored form of [`History`].
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct BackupHistory {
    /// The destination that this is about.
    #[prost(string, tag = "1")]
    pub to: String,
    /// Since when backups go there.
    #[prost(message, required, tag = "2")]
    pub since: Timestamp,
    /// The instant that the last good backup shows.
    #[prost(message, optional, tag = "3")]
    pub last_good: Option<Timestamp>,
    /// When the last attempt has ended.
    #[prost(message, optional, tag = "4")]
    pub tried_at: Option<Timestamp>,
    /// Why that has failed.
    #[prost(string, optional, tag = "5")]
    pub error: Option<String>,
    /// The kind of that failure.
    #[prost(enumeration = "BackupFault", tag = "6")]
    pub cause: i32,
    /// The damage that was found since the last good backup.
    #[prost(message, optional, tag = "7")]
    pub damage: Option<StoredAttempt>,
    /// The last backup of full size, while the new ones are only a fraction of that.
    #[prost(message, optional, tag = "8")]
    pub shrunk_from: Option<StoredBackup>,
    /// The last backup that was read back.
    #[prost(message, optional, tag = "9")]
    pub verified: Option<BackupVerification>,
    /// The last backup that has passed a drill.
    #[prost(message, optional, tag = "10")]
    pub drilled: Option<BackupVerification>,
    /// The last attempt to read the repository back.
    #[prost(message, optional, tag = "11")]
    pub read_back: Option<StoredAttempt>,
    /// The last drill.
    #[prost(message, optional, tag = "12")]
    pub drill: Option<StoredAttempt>,
    /// The part of the repository that is read back next.
    #[prost(uint32, tag = "13")]
    pub next_part: u32,
    /// When the part before that was read.
    #[prost(message, optional, tag = "14")]
    pub part_read_at: Option<Timestamp>,
}

/// The stored form of [`Attempt`].
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct StoredAttempt {
    /// When it has ended.
    #[prost(message, required, tag = "1")]
    pub ended_at: Timestamp,
    /// Why it has failed.
    #[prost(string, optional, tag = "2")]
    pub error: Option<String>,
}

/// The stored form of [`Verification`].
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct BackupVerification {
    /// The ID of the backup.
    #[prost(string, tag = "1")]
    pub backup_id: String,
    /// When it was found to be good.
    #[prost(message, required, tag = "2")]
    pub at: Timestamp,
}

/// The stored form of [`Cause`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum BackupFault {
    /// See [`Cause::Other`].
    Other = 0,
    /// See [`Cause::Foreign`].
    Foreign = 1,
    /// See [`Cause::Lost`].
    Lost = 2,
    /// See [`Cause::Damage`].
    Damage = 3,
    /// See [`Cause::Cancelled`].
    Cancelled = 4,
}

/// The stored form of the [`Outcome`] for one volume, without a list of backups.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct BackupResult {
    /// The ID of the volume.
    #[prost(string, tag = "1")]
    pub volume_id: String,
    /// The destination that was used.
    #[prost(string, tag = "2")]
    pub to: String,
    /// Why the work has failed.
    #[prost(string, optional, tag = "3")]
    pub error: Option<String>,
    /// The kind of that failure.
    #[prost(enumeration = "BackupFault", tag = "4")]
    pub cause: i32,
    /// The backup that was made, read back or tried out.
    #[prost(message, optional, tag = "5")]
    pub backup: Option<StoredBackup>,
    /// The last backup of full size, if the new one is only a fraction of that.
    #[prost(message, optional, tag = "6")]
    pub shrunk_from: Option<StoredBackup>,
    /// How many parts of the repository were read back.
    #[prost(uint32, tag = "7")]
    pub parts_read: u32,
    /// What a person should know.
    #[prost(string, repeated, tag = "8")]
    pub warnings: Vec<String>,
}

impl BackupResult {
    /// Stores the outcome for the volume with an ID, whose backups go `to` a destination.
    pub fn new(volume_id: String, to: String, outcome: Outcome) -> BackupResult {
        let result = BackupResult {
            volume_id,
            to,
            ..BackupResult::default()
        };
        match outcome {
            Ok(mut report) => BackupResult {
                backup: report.backups.pop().map(Into::into),
                shrunk_from: report.shrunk_from.map(Into::into),
                parts_read: report.parts_read,
                warnings: report.warnings,
                ..result
            },
            Err(failure) => BackupResult {
                error: Some(failure.message),
                cause: BackupFault::from(failure.cause).into(),
                ..result
            },
        }
    }

    /// Returns the outcome.
    pub fn outcome(&self) -> Outcome {
        if let Some(error) = &self.error {
            return Err(Failure::new(self.cause().into(), error));
        }
        Ok(Report {
            backups: self.backup.iter().cloned().map(Into::into).collect(),
            shrunk_from: self.shrunk_from.clone().map(Into::into),
            parts_read: self.parts_read,
            warnings: self.warnings.clone(),
        })
    }
}

impl BackupHistory {
    /// Stores the history of the backups that go `to` a destination.
    pub fn new(to: String, history: History) -> BackupHistory {
        let proof = |Verification { backup_id, at }| BackupVerification { backup_id, at };
        let cause = history.failure.as_ref().map(|failure| failure.cause);
        BackupHistory {
            to,
            since: history.since,
            last_good: history.last_good,
            tried_at: history.tried_at,
            error: history.failure.map(|failure| failure.message),
            cause: BackupFault::from(cause.unwrap_or_default()).into(),
            damage: history.damage.map(Into::into),
            shrunk_from: history.shrunk_from.map(Into::into),
            verified: history.verified.map(proof),
            drilled: history.drilled.map(proof),
            read_back: history.read_back.map(Into::into),
            drill: history.drill.map(Into::into),
            next_part: history.next_part,
            part_read_at: history.part_read_at,
        }
    }
}

impl From<&BackupHistory> for History {
    fn from(stored: &BackupHistory) -> History {
        let attempt = |StoredAttempt { ended_at, error }| Attempt { ended_at, error };
        let proof = |BackupVerification { backup_id, at }| Verification { backup_id, at };
        let cause = stored.cause().into();
        let stored = stored.clone();
        History {
            since: stored.since,
            last_good: stored.last_good,
            tried_at: stored.tried_at,
            failure: stored.error.map(|message| Failure { cause, message }),
            damage: stored.damage.map(attempt),
            shrunk_from: stored.shrunk_from.map(Into::into),
            verified: stored.verified.map(proof),
            drilled: stored.drilled.map(proof),
            read_back: stored.read_back.map(attempt),
            drill: stored.drill.map(attempt),
            next_part: stored.next_part,
            part_read_at: stored.part_read_at,
        }
    }
}

impl From<Attempt> for StoredAttempt {
    fn from(Attempt { ended_at, error }: Attempt) -> StoredAttempt {
        StoredAttempt { ended_at, error }
    }
}

impl From<Backup> for StoredBackup {
    fn from(backup: Backup) -> StoredBackup {
        let mounts = backup.mounts.iter();
        StoredBackup {
            mounts: mounts.map(|path| path.display().to_string()).collect(),
            id: backup.id,
            taken_at: backup.taken_at,
            owner_id: backup.owner_id,
            host: backup.host,
            bytes: backup.bytes,
            added_bytes: backup.added_bytes,
            number: backup.number,
            is_incomplete: backup.is_incomplete,
            provenance: backup.provenance.map(Into::into),
            passed_drill: backup.passed_drill,
        }
    }
}

impl From<StoredBackup> for Backup {
    fn from(stored: StoredBackup) -> Backup {
        Backup {
            mounts: stored.mounts.into_iter().map(Into::into).collect(),
            id: stored.id,
            taken_at: stored.taken_at,
            owner_id: stored.owner_id,
            host: stored.host,
            bytes: stored.bytes,
            added_bytes: stored.added_bytes,
            number: stored.number,
            is_incomplete: stored.is_incomplete,
            provenance: stored.provenance.map(Into::into),
            passed_drill: stored.passed_drill,
        }
    }
}

impl From<Cause> for BackupFault {
    fn from(cause: Cause) -> BackupFault {
        match cause {
            Cause::Other => BackupFault::Other,
            Cause::Foreign => BackupFault::Foreign,
            Cause::Lost => BackupFault::Lost,
            Cause::Damage => BackupFault::Damage,
            Cause::Cancelled => BackupFault::Cancelled,
        }
    }
}

impl From<BackupFault> for Cause {
    fn from(stored: BackupFault) -> Cause {
        match stored {
            BackupFault::Other => Cause::Other,
            BackupFault::Foreign => Cause::Foreign,
            BackupFault::Lost => Cause::Lost,
            BackupFault::Damage => Cause::Damage,
            BackupFault::Cancelled => Cause::Cancelled,
        }
    }
}
