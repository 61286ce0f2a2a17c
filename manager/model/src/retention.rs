//! How long nodes keep what no task needs any more.

use std::time::Duration;

use spec::disk::CacheLimits;

const WEEK_S: u64 = 7 * 24 * 3600;

/// The limits for old logs, unused images and the build cache. They apply to each node.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct DiskRetention {
    /// How long the log of a removed task is kept after its last line, in seconds.
    #[prost(uint64, tag = "1")]
    pub log_age_s: u64,
    /// The size of all these logs together, in bytes.
    #[prost(uint64, tag = "2")]
    pub log_bytes: u64,
    /// How long images and the build cache are kept after their last use, in seconds.
    #[prost(uint64, tag = "3")]
    pub image_age_s: u64,
    /// The free bytes below which images and the build cache are removed earlier.
    #[prost(uint64, tag = "4")]
    pub min_free_bytes: u64,
}

impl DiskRetention {
    /// Returns the limits for images and the build cache.
    pub fn cache_limits(self) -> CacheLimits {
        CacheLimits {
            age: Duration::from_secs(self.image_age_s),
            min_free_bytes: self.min_free_bytes,
        }
    }
}

impl crate::ClusterSpec {
    /// The limits that were set, or the default ones.
    pub fn effective_retention(&self) -> DiskRetention {
        self.retention.as_deref().copied().unwrap_or(DiskRetention {
            log_age_s: WEEK_S,
            log_bytes: 512 << 20,
            image_age_s: WEEK_S,
            min_free_bytes: 2 << 30,
        })
    }
}
