//! Times as people type them in filters.

use std::time::SystemTime;

use jiff::{Timestamp, ZonedDateTime};

use crate::duration::Span;

/// A text that is neither a time nor an age.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid time {0:?}: use an age (10m, 1h30m), a time (2026-01-02T03:04:05Z) or seconds since 1970"
)]
pub struct InvalidTime(String);

crate::into_message!(InvalidTime);

/// Parses a time relative to `now`: RFC 3339 (`2026-01-02T03:04:05Z`), a date, a date and time
/// (in the time zone of `now`, as in Docker), seconds since 1970 (`1767323045.5`), an age
/// (`10m`, `1h30m`, `2d`), or the last time that the clock showed (`03:00`).
pub fn parse_moment(text: &str, now: &ZonedDateTime) -> Result<Timestamp, InvalidTime> {
    let age = || {
        let Span(age) = text.parse().ok()?;
        now.timestamp().checked_sub(age).ok()
    };
    let civil = || now.time_zone().to_timestamp(text.parse().ok()?).ok();
    let last_time_of_day = || {
        let time = jiff::civil::Time::strptime("%H:%M", text).ok()?;
        let today = now.with().time(time).build().ok()?;
        let last = if today <= *now {
            today
        } else {
            today.yesterday().ok()?
        };
        Some(last.timestamp())
    };
    let exact = text.parse().ok().or_else(|| unix_seconds(text));
    exact
        .or_else(age)
        .or_else(civil)
        .or_else(last_time_of_day)
        .ok_or_else(|| InvalidTime(text.to_owned()))
}

fn unix_seconds(text: &str) -> Option<Timestamp> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    if whole.is_empty() || fraction.is_empty() || fraction.len() > 9 {
        return None;
    }
    if !(whole.bytes().all(|b| b.is_ascii_digit()) && fraction.bytes().all(|b| b.is_ascii_digit()))
    {
        return None;
    }
    let nanos = format!("{fraction:0<9}").parse().ok()?;
    Timestamp::new(whole.parse().ok()?, nanos).ok()
}

/// Returns a time in the form that the times of files have.
pub fn system_time(time: Timestamp) -> SystemTime {
    SystemTime::try_from(time).expect("Linux counts seconds in 64 bits, which hold every timestamp")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_are_read() {
        let now: ZonedDateTime = "2026-01-02T12:04:05+09:00[+09:00]".parse().unwrap();
        let check = |text: &str, expected: Option<&str>| {
            let read = parse_moment(text, &now).ok();
            let expected: Option<Timestamp> = expected.map(|text| text.parse().unwrap());
            assert_eq!(read, expected, "{text}");
        };
        check("2026-01-01T00:00:00Z", Some("2026-01-01T00:00:00Z"));
        check("2026-01-01T01:00:00+01:00", Some("2026-01-01T00:00:00Z"));
        check("03:00", Some("2026-01-01T18:00:00Z"));
        check("22:30", Some("2026-01-01T13:30:00Z"));
        check("2026-01-01", Some("2025-12-31T15:00:00Z"));
        check("2026-01-01T10:20:30", Some("2026-01-01T01:20:30Z"));
        check("0", Some("1970-01-01T00:00:00Z"));
        check("1.5", Some("1970-01-01T00:00:01.5Z"));
        check("5s", Some("2026-01-02T03:04:00Z"));
        check("1h4m", Some("2026-01-02T02:00:05Z"));
        check("2d", Some("2025-12-31T03:04:05Z"));
        check("", None);
        check("yesterday", None);
        check("5", Some("1970-01-01T00:00:05Z"));
        check("5x", None);
        check("1.x", None);
    }
}
