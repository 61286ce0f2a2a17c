//! The point at which a disk needs attention, which is the same on a host and in a cluster.

/// The advice for a disk that is nearly full.
pub const MAKE_ROOM: &str = "make room; `minictl system df` shows what uses it, and `minictl image prune -a` deletes all images that no container uses";

/// The state of a disk that has no room for another container.
pub const FULL: &str = "full";

/// The state of a disk that can be read, but refuses all changes.
pub const READ_ONLY: &str = "read-only";

/// The state of a disk that can't even be read.
pub const FAILED: &str = "failed";

/// Whether at least 95 % of `total` bytes are used.
pub fn is_nearly_full(used: u64, total: u64) -> bool {
    total > 0 && used >= total - total / 20
}
