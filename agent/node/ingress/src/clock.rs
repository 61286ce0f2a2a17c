//! A monotonic clock in milliseconds, for comparisons only.

use std::sync::OnceLock;
use std::time::Instant;

pub(crate) fn now() -> u64 {
    static START: OnceLock<Instant> = OnceLock::new();
    // One ahead, so that 0 is always in the past.
    u64::try_from(START.get_or_init(Instant::now).elapsed().as_millis()).unwrap_or(u64::MAX - 1) + 1
}
