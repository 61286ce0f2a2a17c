//! Backups, and the results of work on them.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::provenance::Provenance;
use spec::Timestamp;

/// One backup: a snapshot, in restic's words.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Backup {
    /// The ID of the backup: 64 hexadecimal digits.
    pub id: String,
    /// Counts the backups of a repository from 1, so that their order doesn't depend on clocks. It
    /// is 0 for those that other programs have made.
    pub number: u64,
    /// The instant that it shows.
    #[serde(rename = "taken_ms")]
    pub taken_at: Timestamp,
    /// Tells apart the volumes that have had the same name, and the clusters that have used one
    /// destination. It is the ID of the volume, unless a restored cluster has given it another.
    pub owner_id: String,
    /// The host that has made it.
    pub host: String,
    /// The length of its files.
    pub bytes: u64,
    /// What it has added to the repository.
    pub added_bytes: u64,
    /// The directories whose files came from [nested](super::nested) volumes.
    pub mounts: Vec<PathBuf>,
    /// Whether damage has destroyed some of its files for good.
    pub is_incomplete: bool,
    /// The deployment that its files belong to, if that is known.
    pub provenance: Option<Provenance>,
    /// Whether it has passed its last drill; `None` if it has had none.
    pub passed_drill: Option<bool>,
}

impl Backup {
    /// Returns the key by which backups are sorted, oldest first.
    pub fn order(&self) -> (u64, Timestamp) {
        (self.number, self.taken_at)
    }

    /// Returns the beginning of its ID, as lists show it.
    pub fn short_id(&self) -> &str {
        self.id.get(..8).unwrap_or(&self.id)
    }
}

/// The result of some work on the repository of one volume.
pub type Outcome = Result<Report, Failure>;

/// What successful work has to say.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The backup that was made, read back or restored; for a list all of them, oldest first.
    pub backups: Vec<Backup>,
    /// The last backup of full size, if the new one is only a fraction of that.
    pub shrunk_from: Option<Backup>,
    /// How many of the repository's [parts](super::PARTS) were read back.
    pub parts_read: u32,
    /// What a person should know.
    pub warnings: Vec<String>,
}

impl Report {
    /// Reports work on one backup.
    pub fn of(backup: Backup) -> Report {
        Report {
            backups: vec![backup],
            ..Report::default()
        }
    }
}

/// Why work on a repository has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// What decides the next step.
    pub cause: Cause,
    /// The description of the failure, for people.
    pub message: String,
}

impl Failure {
    /// Describes a failure.
    pub fn new(cause: Cause, message: impl Into<String>) -> Failure {
        Failure {
            cause,
            message: message.into(),
        }
    }
}

/// The kinds of failures.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// Any other failure. It may work at the next attempt.
    #[default]
    Other,
    /// Another volume writes to the repository.
    Foreign,
    /// The repository has none of the backups that were made.
    Lost,
    /// Files of the repository are missing, or have changed.
    Damage,
    /// A person has ended the work.
    Cancelled,
}

/// What a backup only does if a person asks for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SafetyOverride {
    /// Become the writer of a repository that belongs to another volume.
    TakeOver,
    /// Go on although the earlier backups are gone.
    StartOver,
    /// Take the size of this backup as the normal one.
    AcceptSize,
}

impl Cause {
    /// Returns what a person can allow, so that a backup no longer fails for this cause.
    pub fn safety_override(self) -> Option<SafetyOverride> {
        match self {
            Cause::Foreign => Some(SafetyOverride::TakeOver),
            Cause::Lost => Some(SafetyOverride::StartOver),
            Cause::Other | Cause::Damage | Cause::Cancelled => None,
        }
    }
}

impl SafetyOverride {
    /// Returns the option that gives it.
    pub fn option(self) -> &'static str {
        match self {
            SafetyOverride::TakeOver => "--take-over",
            SafetyOverride::StartOver => "--start-over",
            SafetyOverride::AcceptSize => "--accept-size",
        }
    }
}
