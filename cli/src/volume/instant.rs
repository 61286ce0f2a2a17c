//! The instant that a copy shows, for people. Instants are milliseconds since 1970 (UTC).

use jiff::Timestamp;

/// `2026-01-02T03:04:05Z`.
pub(super) fn time(ms: i64) -> String {
    format!("{:.0}", Timestamp::from_millisecond(ms).unwrap_or_default())
}

/// `26s`.
pub(super) fn age(ms: i64) -> String {
    spec::duration::rough(Timestamp::now().as_millisecond().saturating_sub(ms))
}
