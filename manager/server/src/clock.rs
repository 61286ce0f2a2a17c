//! The time, as objects carry it.

use std::time::SystemTime;

use spec::Timestamp;

/// Returns the time by this host's clock.
pub(crate) fn now() -> Timestamp {
    SystemTime::now().into()
}
