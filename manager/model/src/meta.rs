//! What every object has.

/// Version and times of an object. Only the store writes them.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct Meta {
    /// Index of the log entry that last changed the object. An update names the version on which it
    /// is based.
    #[prost(uint64, tag = "1")]
    pub version: u64,
    /// Milliseconds since 1970 (UTC), by the leader's clock.
    #[prost(int64, tag = "2")]
    pub created_ms: i64,
    /// The time of the last change: milliseconds since 1970 (UTC), by the leader's clock.
    #[prost(int64, tag = "3")]
    pub updated_ms: i64,
}
