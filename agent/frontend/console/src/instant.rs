//! The instant that a copy shows, for people.

use std::time::SystemTime;

use spec::Timestamp;

/// Formats an instant, such as `2026-01-02T03:04:05Z`.
pub fn time(instant: Timestamp) -> String {
    format!("{instant:.0}")
}

/// Formats the time since an instant, such as `26s`.
pub fn age(instant: Timestamp) -> String {
    spec::duration::rough(Timestamp::from(SystemTime::now()) - instant)
}

/// Says when backups were last checked, such as `read back 5m ago, drilled 2d ago`; `None` if they
/// never were.
pub fn last_verified(
    read_back_at: Option<Timestamp>,
    drilled_at: Option<Timestamp>,
) -> Option<String> {
    let proofs = [("read back", read_back_at), ("drilled", drilled_at)];
    let parts: Vec<String> = proofs
        .into_iter()
        .filter_map(|(how, at)| Some(format!("{how} {} ago", age(at?))))
        .collect();
    (!parts.is_empty()).then(|| parts.join(", "))
}
