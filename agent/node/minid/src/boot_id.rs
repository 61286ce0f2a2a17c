//! A number that tells this host from a clone of its disk.
//!
//! It is kept in the run root, so it outlasts a restart of the daemon, but not a reboot. The
//! kernel's own boot ID would be the same for all hosts that are system containers on one machine.

use std::fs;
use std::path::Path;

use sys::files::{self, Durable};

/// Returns the number of this boot, and draws it if there is none yet.
pub(crate) fn of(run_root: &Path) -> u64 {
    let path = run_root.join("boot-id");
    if let Ok(text) = fs::read_to_string(&path)
        && let Ok(known) = text.parse()
    {
        return known;
    }

    let drawn: u64 = rand::random();
    if let Err(error) = files::replace(&path, drawn.to_string().as_bytes(), Durable::No) {
        // The managers then take the next start of the daemon for a reboot, which does no harm.
        tracing::warn!(%error, "can't write {}", path.display());
    }
    drawn
}
