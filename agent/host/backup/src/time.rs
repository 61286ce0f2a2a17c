//! Converts times to and from those of `rustic_core`, which uses an older version of `jiff`.

use rustic_core::jiff::tz::TimeZone;
use rustic_core::jiff::{self, Zoned};
use spec::Timestamp;

/// Returns a time as a snapshot stores it, in UTC. A time outside of the years -9999 to 9999
/// becomes the nearest one within them.
pub(crate) fn to_rustic(time: Timestamp) -> Zoned {
    let nearest = if time < Timestamp::EPOCH {
        jiff::Timestamp::MIN
    } else {
        jiff::Timestamp::MAX
    };
    jiff::Timestamp::from_millisecond(time.as_millis())
        .unwrap_or(nearest)
        .to_zoned(TimeZone::UTC)
}

/// Returns the time of a snapshot.
pub(crate) fn from_rustic(time: &Zoned) -> Timestamp {
    Timestamp::from_millis(time.timestamp().as_millisecond())
}
