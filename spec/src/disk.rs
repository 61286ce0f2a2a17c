//! The points at which a disk needs attention or is cleaned up, which are the same on a host and
//! in a cluster.

use std::time::{Duration, SystemTime};

/// The advice for a disk that is nearly full.
pub const MAKE_ROOM: &str = "make room; `minictl system df` shows what uses it, and `minictl image prune -a` deletes all images that no container uses, including those that were built here and that a rollback needs";

/// The state of a disk that has no room for another container.
pub const FULL: &str = "full";

/// The state of a disk that can be read, but refuses all changes.
pub const READ_ONLY: &str = "read-only";

/// The state of a disk that can't even be read.
pub const FAILED: &str = "failed";

/// The free bytes below which a disk counts as [`FULL`], so that new tasks go to other nodes.
pub const RESERVE: u64 = 64 << 20;

/// The same for the only node of a cluster. Its tasks have no other place, and come back after a
/// reboot for as long as their containers can be created.
pub const LAST_RESERVE: u64 = 1 << 20;

/// Whether at least 95 % of `total` bytes are used.
pub fn is_nearly_full(used: u64, total: u64) -> bool {
    total > 0 && used >= total - total / 20
}

/// Returns the bytes that the snapshot before a release leaves free on a disk of this size.
pub fn snapshot_reserve(total: u64) -> u64 {
    (total / 10).min(2 << 30)
}

/// When a host removes the images and the build cache that it can get again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CacheLimits {
    /// How long they stay after their last use.
    pub age: Duration,
    /// The free bytes below which images and the build cache are removed earlier.
    pub min_free_bytes: u64,
}

impl CacheLimits {
    /// Returns the time before which a last use is too long ago.
    pub fn oldest(self, now: SystemTime) -> SystemTime {
        now.checked_sub(self.age).unwrap_or(SystemTime::UNIX_EPOCH)
    }
}
