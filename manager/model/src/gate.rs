//! What waits for what.

use spec::Timestamp;

/// A gate that has opened. It stays open for these two revisions, whatever happens to the
/// dependency later.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Latch {
    /// Full name of the dependency.
    #[prost(string, tag = "1")]
    pub dependency: String,
    /// Revision of the service that waited.
    #[prost(uint64, tag = "2")]
    pub revision: u64,
    /// Revision of the dependency; 0 if the service started without it.
    #[prost(uint64, tag = "3")]
    pub dependency_revision: u64,
    /// The version of the state when the gate opened.
    #[prost(uint64, tag = "4")]
    pub judged_at: u64,
    /// Why the service started without its dependency, for people; empty if it didn't.
    #[prost(string, tag = "5")]
    pub warning: String,
}

/// A service's wait at its gate.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct GateWait {
    /// Revision of the service that waits.
    #[prost(uint64, tag = "1")]
    pub revision: u64,
    /// When the wait began.
    #[prost(message, required, tag = "2")]
    pub since: Timestamp,
    /// When the wait times out. Extended by time without a leader, and by time in which images are
    /// pulled.
    #[prost(message, required, tag = "3")]
    pub deadline: Timestamp,
    /// When a leader last looked.
    #[prost(message, required, tag = "4")]
    pub counted_at: Timestamp,
    /// What it waits for, for people: `db service_healthy 1/2`.
    #[prost(string, tag = "5")]
    pub message: String,
    /// Whether the deadline has passed.
    #[prost(bool, tag = "6")]
    pub expired: bool,
    /// The message for narrow places: `db healthy 1/2`.
    #[prost(string, tag = "7")]
    pub brief: String,
}
