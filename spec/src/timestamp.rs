//! Points in time, as they are stored and sent between hosts.

use std::fmt;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::duration::whole_millis;

/// A point in time, to the millisecond. Files and messages contain it as the number of milliseconds
/// since 1970 (UTC).
///
/// Unlike [`jiff::Timestamp`], which parses and prints times, it has a value for every such number
/// and its arithmetic saturates. So no time that another host sends, and no duration that a person
/// gives, can cause a panic. Subtracting a later time gives zero, as with [`std::time::Instant`].
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timestamp(i64);

impl Timestamp {
    /// The beginning of 1970 (UTC), which is the default.
    pub const EPOCH: Timestamp = Timestamp(0);
    /// The latest time.
    pub const MAX: Timestamp = Timestamp(i64::MAX);

    /// Returns the time that is so many milliseconds after the epoch.
    pub const fn from_millis(millis: i64) -> Timestamp {
        Timestamp(millis)
    }

    /// Returns the time that is so many seconds after the epoch.
    pub const fn from_secs(seconds: i64) -> Timestamp {
        Timestamp(seconds.saturating_mul(1000))
    }

    /// Returns the milliseconds since the epoch.
    pub const fn as_millis(self) -> i64 {
        self.0
    }

    /// Returns the whole seconds since the epoch.
    pub const fn as_secs(self) -> i64 {
        self.0.div_euclid(1000)
    }

    /// Returns the time since the epoch; zero for an earlier time.
    pub fn since_epoch(self) -> Duration {
        self - Timestamp::EPOCH
    }

    /// Reads a field of a message in which 0 stands for no time.
    pub fn from_field(millis: i64) -> Option<Timestamp> {
        (millis != 0).then_some(Timestamp(millis))
    }

    /// Returns the value for a field in which 0 stands for no time.
    pub fn to_field(time: Option<Timestamp>) -> i64 {
        time.map_or(0, Timestamp::as_millis)
    }

    /// Returns the time between two points, whichever is the earlier one.
    pub fn abs_diff(self, other: Timestamp) -> Duration {
        Duration::from_millis(self.0.abs_diff(other.0))
    }

    /// Whether this time is less than `window` before `now`. A time after `now` is not, because the
    /// clock has then been set back.
    pub fn is_within(self, window: Duration, now: Timestamp) -> bool {
        self <= now && now - self < window
    }

    /// Sets it to the epoch. The code that `prost` derives for a message calls this on its fields.
    pub fn clear(&mut self) {
        *self = Timestamp::EPOCH;
    }
}

impl Add<Duration> for Timestamp {
    type Output = Timestamp;

    fn add(self, duration: Duration) -> Timestamp {
        Timestamp(self.0.saturating_add_unsigned(whole_millis(duration)))
    }
}

impl Sub<Duration> for Timestamp {
    type Output = Timestamp;

    fn sub(self, duration: Duration) -> Timestamp {
        Timestamp(self.0.saturating_sub_unsigned(whole_millis(duration)))
    }
}

impl Sub for Timestamp {
    type Output = Duration;

    fn sub(self, earlier: Timestamp) -> Duration {
        self.max(earlier).abs_diff(earlier)
    }
}

impl AddAssign<Duration> for Timestamp {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl SubAssign<Duration> for Timestamp {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}

impl From<SystemTime> for Timestamp {
    fn from(time: SystemTime) -> Timestamp {
        match time.duration_since(SystemTime::UNIX_EPOCH) {
            Ok(after) => Timestamp::EPOCH + after,
            Err(before) => Timestamp::EPOCH - before.duration(),
        }
    }
}

impl From<jiff::Timestamp> for Timestamp {
    fn from(time: jiff::Timestamp) -> Timestamp {
        Timestamp(time.as_millisecond())
    }
}

/// A time outside of the years -9999 to 9999 becomes the nearest one within them.
impl From<Timestamp> for jiff::Timestamp {
    fn from(time: Timestamp) -> jiff::Timestamp {
        jiff::Timestamp::from_millisecond(time.0).unwrap_or(if time.0 < 0 {
            jiff::Timestamp::MIN
        } else {
            jiff::Timestamp::MAX
        })
    }
}

/// Prints RFC 3339 in UTC, such as `2026-01-02T03:04:05.678Z`. `{:.0}` leaves out the fraction.
impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&jiff::Timestamp::from(*self), f)
    }
}

impl fmt::Debug for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn arithmetic_saturates() {
        let earliest = Timestamp::from_millis(i64::MIN);
        let now = Timestamp::from_secs(100);
        assert_eq!(now + SECOND, Timestamp::from_millis(101_000));
        assert_eq!(now + Duration::MAX, Timestamp::MAX);
        assert_eq!(earliest - SECOND, earliest);
        assert_eq!(now - (now - SECOND), SECOND);
        assert_eq!(now - (now + SECOND), Duration::ZERO);
        assert_eq!(now.abs_diff(now + SECOND), SECOND);
        assert_eq!(Timestamp::MAX - earliest, Duration::from_millis(u64::MAX));
    }

    #[test]
    fn a_time_in_the_future_is_not_recent() {
        let now = Timestamp::from_secs(100);
        let is_recent = |time: Timestamp| time.is_within(2 * SECOND, now);
        assert!(is_recent(now) && is_recent(now - SECOND));
        assert!(!is_recent(now - 2 * SECOND) && !is_recent(now + SECOND));
    }

    #[test]
    fn every_time_can_be_printed() {
        let time = Timestamp::from_millis(1_767_323_045_678);
        assert_eq!(time.to_string(), "2026-01-02T03:04:05.678Z");
        assert_eq!(format!("{time:.0}"), "2026-01-02T03:04:05Z");
        assert!(Timestamp::MAX.to_string().starts_with("9999-"));
    }

    #[test]
    fn files_contain_milliseconds() {
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        struct Times(Timestamp, Option<Timestamp>);

        let time = Timestamp::from_millis(1500);
        for (times, text) in [
            (Times(time, Some(time)), "[1500,1500]"),
            (Times(time, None), "[1500,null]"),
        ] {
            assert_eq!(serde_json::to_string(&times).unwrap(), text);
            assert_eq!(serde_json::from_str::<Times>(text).unwrap(), times);
        }
    }
}
