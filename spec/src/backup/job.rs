//! The requests to the process that works on a repository. It answers with an
//! [`Outcome`](super::Outcome).

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::destination::Destination;
use super::history::History;
use super::ownership::Wanted;
use super::record::Consent;

/// Work on the repository of one volume.
#[derive(Serialize, Deserialize)]
pub struct Job {
    /// Where the repository is.
    pub destination: Destination,
    /// The name of the volume, and of its repository.
    pub volume: String,
    /// The ID of the volume.
    pub volume_id: String,
    /// How its backups have gone so far.
    pub history: History,
    /// What to do.
    pub action: Action,
}

/// What a [`Job`] does.
#[derive(Serialize, Deserialize)]
pub enum Action {
    /// Repairs the repository if it is damaged, makes a backup, reads what is new back, and deletes
    /// the backups that have expired. Creates the repository if it is missing.
    Save(Save),
    /// Lists the backups.
    List,
    /// Checks that all backups are complete, and reads the data of these [parts](super::PARTS).
    ReadBack(Vec<u32>),
    /// Restores a backup.
    Restore(Restore),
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
pub struct Save {
    /// Directories that don't change.
    pub sources: Vec<Directory>,
    /// The instant that they show: milliseconds since 1970 (UTC).
    pub taken_ms: i64,
    /// What a person has allowed.
    pub consent: Option<Consent>,
}

/// The request for a restore.
#[derive(Serialize, Deserialize)]
pub struct Restore {
    /// The backup.
    pub wanted: Wanted,
    /// Directories whose `_data` is empty.
    pub targets: Vec<Directory>,
    /// Whether to go on if the backup was made with other nested volumes than the targets.
    pub ignores_mounts: bool,
}
