//! The instant that a copy shows, for people. Instants are milliseconds since 1970 (UTC).

use jiff::Timestamp;
use spec::backup::{History, Proof};

/// Formats an instant, such as `2026-01-02T03:04:05Z`.
pub fn time(ms: i64) -> String {
    format!("{:.0}", Timestamp::from_millisecond(ms).unwrap_or_default())
}

/// Formats the time since an instant, such as `26s`.
pub fn age(ms: i64) -> String {
    spec::duration::rough(Timestamp::now().as_millisecond().saturating_sub(ms))
}

/// Says when backups were last checked, such as `read back 5m ago, drilled 2d ago`. A time of 0
/// means never.
pub fn last_verified(read_back_ms: i64, drilled_ms: i64) -> Option<String> {
    let proofs = [("read back", read_back_ms), ("drilled", drilled_ms)];
    let given = proofs.into_iter().filter(|(_, ms)| *ms != 0);
    let parts: Vec<String> = given
        .map(|(how, ms)| format!("{how} {} ago", age(ms)))
        .collect();
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// Returns [`last_verified`] for the history of some backups.
pub fn last_verified_in(history: &History) -> Option<String> {
    let at_ms = |proof: &Option<Proof>| proof.as_ref().map_or(0, |proof| proof.at_ms);
    last_verified(at_ms(&history.verified), at_ms(&history.drilled))
}
