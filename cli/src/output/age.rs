//! Times and ages, as people type and read them.

use std::time::Duration;

pub(crate) use engine::docker::age::{ago, words};
use jiff::Timestamp;
use spec::duration::Span;

/// Milliseconds since 1970 as RFC 3339; empty for 0, which means never.
pub(crate) fn moment_of(ms: i64) -> String {
    match Timestamp::from_millisecond(ms) {
        Ok(moment) if ms != 0 => moment.to_string(),
        _ => String::new(),
    }
}

/// Parses a time relative to `now`: RFC 3339 (`2026-01-02T03:04:05Z`), a date, a date and time
/// (UTC), seconds since 1970 (`1767323045.5`), or an age (`10m`, `1h30m`, `2d`).
pub(crate) fn parse_moment(text: &str, now: Timestamp) -> Result<Timestamp, String> {
    let refused = || {
        format!(
            "invalid time {text:?}: use an age (10m, 1h30m), a time (2026-01-02T03:04:05Z) or seconds since 1970"
        )
    };
    if let Ok(moment) = text.parse::<Timestamp>() {
        return Ok(moment);
    }
    if let Some(moment) = unix_seconds(text) {
        return Ok(moment);
    }
    if let Some(age) = parse_age(text) {
        return now.checked_sub(age).map_err(|_| refused());
    }
    let local: jiff::civil::DateTime = text.parse().map_err(|_| refused())?;
    jiff::tz::TimeZone::UTC
        .to_timestamp(local)
        .map_err(|_| refused())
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

/// An age, such as `90s`, `1h30m` or `2d`.
pub(crate) fn parse_age(text: &str) -> Option<Duration> {
    text.parse().ok().map(|Span(age)| age)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_are_read() {
        let now: Timestamp = "2026-01-02T03:04:05Z".parse().unwrap();
        let check = |text: &str, expected: Option<&str>| {
            let read = parse_moment(text, now).ok();
            let expected: Option<Timestamp> = expected.map(|text| text.parse().unwrap());
            assert_eq!(read, expected, "{text}");
        };
        check("2026-01-01T00:00:00Z", Some("2026-01-01T00:00:00Z"));
        check("2026-01-01T01:00:00+01:00", Some("2026-01-01T00:00:00Z"));
        check("2026-01-01", Some("2026-01-01T00:00:00Z"));
        check("2026-01-01T10:20:30", Some("2026-01-01T10:20:30Z"));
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
