//! The time that a viewer looks at.

use std::ops::Range;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

/// A time that a viewer has chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Period {
    /// This many seconds, up to now.
    Last(u32),
    /// From one instant to another, in seconds since 1970 (UTC).
    Between(u32, u32),
}

impl Period {
    pub(crate) fn time(self, now: Timestamp) -> Range<Timestamp> {
        let seconds = |count: u32| SignedDuration::from_secs(count.into());
        match self {
            Period::Last(length) => now - seconds(length)..now,
            Period::Between(start, end) => {
                Timestamp::UNIX_EPOCH + seconds(start)..Timestamp::UNIX_EPOCH + seconds(end)
            }
        }
    }
}
