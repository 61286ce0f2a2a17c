//! The requests to the process that works on a repository. It answers with an
//! [`Outcome`](super::Outcome).

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::destination::Destination;
use super::history::History;
use super::ownership::BackupSelector;
use super::record::SafetyOverride;
use super::subject::BackupSubject;
use crate::provenance::Provenance;
use spec::Timestamp;

/// Work on one repository.
#[derive(Serialize, Deserialize)]
pub struct RepositoryRequest {
    /// The repository.
    pub repository: Repository,
    /// The action to carry out on the repository.
    pub action: Action,
}

/// A repository, as one of those who use it knows it.
#[derive(Serialize, Deserialize)]
pub struct Repository {
    /// The destination that has the repository.
    pub destination: Destination,
    /// What it has the backups of.
    pub of: BackupSubject,
    /// The ID under which these are written: see [`Backup::owner_id`](super::Backup::owner_id).
    pub owner_id: String,
    /// How they have gone so far.
    pub history: History,
}

/// What a [`RepositoryRequest`] does.
#[derive(Serialize, Deserialize)]
pub enum Action {
    /// Repairs the repository if it is damaged, makes a backup, reads what is new back, and deletes
    /// the backups that have expired. Creates the repository if it is missing.
    Save(SaveRequest),
    /// Finds out whether a backup could be made with this override, without making one.
    Probe(Option<SafetyOverride>),
    /// Lists the backups.
    List,
    /// Checks that all backups are complete, and reads the data of these [parts](super::PARTS).
    ReadBack(Vec<u32>),
    /// Restores a backup.
    Restore(Restore),
    /// Stores the result of a drill beside its backup, where it outlasts the cluster.
    NoteDrill {
        /// The whole ID of the backup.
        backup_id: String,
        /// Whether it has passed.
        has_passed: bool,
    },
}

/// The files of a volume, or of a [nested](super::nested) one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Directory {
    /// Where containers see it, relative to the volume. It is empty for the volume itself.
    pub path: PathBuf,
    /// A directory of this host that has the files in `_data`.
    pub parent: PathBuf,
}

/// The request for a backup.
#[derive(Serialize, Deserialize)]
pub struct SaveRequest {
    /// Directories that don't change.
    pub sources: Vec<Directory>,
    /// The instant that they show.
    #[serde(rename = "taken_ms")]
    pub taken_at: Timestamp,
    /// What a person has allowed.
    pub safety_override: Option<SafetyOverride>,
    /// The deployment that its files belong to, if that is known.
    pub provenance: Option<Provenance>,
}

/// The request for a restore.
#[derive(Serialize, Deserialize)]
pub struct Restore {
    /// The backup.
    pub wanted: BackupSelector,
    /// Directories whose `_data` is empty.
    pub targets: Vec<Directory>,
    /// Whether to go on if the backup was made with other nested volumes than the targets.
    pub ignores_mounts: bool,
}
