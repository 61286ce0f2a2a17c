//! Times and ages, as people type and read them.

pub(crate) use spec::age::{ago, words};
pub(crate) use spec::moment::parse_moment;

/// Formats a time as RFC 3339; empty if there is none.
pub(crate) fn moment_of(time: impl Into<Option<spec::Timestamp>>) -> String {
    let time = time.into().filter(|time| *time != spec::Timestamp::EPOCH);
    time.map(|time| time.to_string()).unwrap_or_default()
}
