//! The stored form of [`safeguards::provenance`], and the jobs that run again because of it.

use safeguards::provenance::Provenance;
use spec::Timestamp;

/// The stored form of [`Provenance`].
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct StoredProvenance {
    /// See [`Provenance::application`].
    #[prost(string, tag = "1")]
    pub application: String,
    /// See [`Provenance::deployment`].
    #[prost(uint64, tag = "2")]
    pub deployment: u64,
    /// See [`Provenance::deployed_at`].
    #[prost(message, required, tag = "3")]
    pub deployed_at: Timestamp,
    /// See [`Provenance::jobs`].
    #[prost(string, repeated, tag = "4")]
    pub jobs: Vec<String>,
}

/// Marks a job that has to complete again, because data has gone back to before its run.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Rerun {
    /// The names of the services that have to work on that data before the job starts.
    #[prost(string, repeated, tag = "1")]
    pub after: Vec<String>,
}

impl From<Provenance> for StoredProvenance {
    fn from(provenance: Provenance) -> StoredProvenance {
        StoredProvenance {
            application: provenance.application,
            deployment: provenance.deployment,
            deployed_at: provenance.deployed_at,
            jobs: provenance.jobs,
        }
    }
}

impl From<StoredProvenance> for Provenance {
    fn from(stored: StoredProvenance) -> Provenance {
        Provenance {
            application: stored.application,
            deployment: stored.deployment,
            deployed_at: stored.deployed_at,
            jobs: stored.jobs,
        }
    }
}
