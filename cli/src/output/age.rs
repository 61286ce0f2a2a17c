//! Times and ages, as people type and read them.

use std::time::Duration;

use jiff::Timestamp;
pub(crate) use spec::age::{ago, words};
use spec::duration::Span;
pub(crate) use spec::moment::parse_moment;

/// Milliseconds since 1970 as RFC 3339; empty for 0, which means never.
pub(crate) fn moment_of(ms: i64) -> String {
    match Timestamp::from_millisecond(ms) {
        Ok(moment) if ms != 0 => moment.to_string(),
        _ => String::new(),
    }
}

/// An age, such as `90s`, `1h30m` or `2d`.
pub(crate) fn parse_age(text: &str) -> Option<Duration> {
    text.parse().ok().map(|Span(age)| age)
}
