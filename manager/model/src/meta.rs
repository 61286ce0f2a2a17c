//! What every object has.

use spec::Timestamp;

/// Version and times of an object. Only the store writes them.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct Meta {
    /// Index of the log entry that last changed the object. An update names the version on which it
    /// is based.
    #[prost(uint64, tag = "1")]
    pub version: u64,
    /// When it was created, by the leader's clock.
    #[prost(message, required, tag = "2")]
    pub created_at: Timestamp,
    /// The time of the last change, by the leader's clock.
    #[prost(message, required, tag = "3")]
    pub updated_at: Timestamp,
}
