//! What a repository has the backups of.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::record::SafetyOverride;

/// What is backed up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupSubject {
    /// The volume with this name.
    Volume(String),
    /// The state of a cluster, and the images that were pushed to it.
    Cluster,
}

impl BackupSubject {
    /// Returns the name of its repository. No volume can have that of the cluster.
    pub fn repository_name(&self) -> &str {
        match self {
            BackupSubject::Volume(name) => name,
            BackupSubject::Cluster => "_cluster",
        }
    }

    /// Returns the command that backs it up now.
    pub fn backup_command(&self, safety_override: Option<SafetyOverride>) -> String {
        match (self, safety_override.map(SafetyOverride::option)) {
            (BackupSubject::Volume(name), None) => format!("minictl volume backup {name}"),
            (BackupSubject::Volume(name), Some(option)) => {
                format!("minictl volume backup {option} {name}")
            }
            (BackupSubject::Cluster, option) => {
                format!("minictl cluster backup {}", option.unwrap_or("--now"))
            }
        }
    }

    /// Returns the command that shows whether its backups can be read again.
    pub(super) fn verify_command(&self) -> String {
        match self {
            BackupSubject::Volume(name) => format!("minictl volume verify {name}"),
            BackupSubject::Cluster => self.backup_command(None),
        }
    }
}

impl fmt::Display for BackupSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BackupSubject::Volume(name) => write!(f, "volume {name}"),
            BackupSubject::Cluster => f.write_str("the cluster"),
        }
    }
}
