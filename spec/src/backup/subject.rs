//! What a repository has the backups of.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::record::Consent;

/// What is backed up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupOf {
    /// The volume with this name.
    Volume(String),
    /// The state of a cluster, and the images that were pushed to it.
    Cluster,
}

impl BackupOf {
    /// Returns the name of its repository. No volume can have that of the cluster.
    pub fn repository_name(&self) -> &str {
        match self {
            BackupOf::Volume(name) => name,
            BackupOf::Cluster => "_cluster",
        }
    }

    /// Returns the command that backs it up now.
    pub fn backup_command(&self, consent: Option<Consent>) -> String {
        match (self, consent.map(Consent::option)) {
            (BackupOf::Volume(name), None) => format!("minictl volume backup {name}"),
            (BackupOf::Volume(name), Some(option)) => {
                format!("minictl volume backup {option} {name}")
            }
            (BackupOf::Cluster, option) => {
                format!("minictl cluster backup {}", option.unwrap_or("--now"))
            }
        }
    }

    /// Returns the command that shows whether its backups can be read again.
    pub(super) fn verify_command(&self) -> String {
        match self {
            BackupOf::Volume(name) => format!("minictl volume verify {name}"),
            BackupOf::Cluster => self.backup_command(None),
        }
    }
}

impl fmt::Display for BackupOf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BackupOf::Volume(name) => write!(f, "volume {name}"),
            BackupOf::Cluster => f.write_str("the cluster"),
        }
    }
}
