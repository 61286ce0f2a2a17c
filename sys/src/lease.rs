//! Leases: files with the time until which a container may run. The time is in milliseconds of
//! `CLOCK_BOOTTIME`, which nobody can set, and which goes on while the host is suspended.

use std::io;
use std::path::Path;
use std::time::Duration;

use crate::files::{self, Durable};

/// The time since the boot.
pub fn now() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Creates or extends a lease. Its directory must be emptied by a reboot.
pub fn write(path: &Path, until: Duration) -> io::Result<()> {
    files::replace(path, until.as_millis().to_string().as_bytes(), Durable::No)
}

/// How long a lease still lasts; `None` if it has expired or can't be read.
pub fn remaining(path: &Path) -> Option<Duration> {
    let until = std::fs::read_to_string(path).ok()?.parse().ok()?;
    Duration::from_millis(until).checked_sub(now())
}
