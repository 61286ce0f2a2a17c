//! Leases: files with the time until which a container may run. The time is in milliseconds of
//! `CLOCK_BOOTTIME`, which nobody can set, and which goes on while the host is suspended.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{MemfdFlags, memfd_create};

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

/// A lease that expires when it is dropped or this process dies, and leaves no file behind.
#[derive(Debug)]
pub struct ProcessLease {
    _file: File,
    path: PathBuf,
}

impl ProcessLease {
    /// Creates the lease as a file in memory, which other processes open through proc(5).
    pub fn new() -> io::Result<ProcessLease> {
        let mut file = File::from(memfd_create("lease", MemfdFlags::CLOEXEC)?);
        write!(file, "{}", u64::MAX)?;

        let process = std::fs::canonicalize("/proc/self")?;
        let path = process.join(format!("fd/{}", file.as_raw_fd()));
        Ok(ProcessLease { _file: file, path })
    }

    /// Returns the path for [`remaining`].
    pub fn path(&self) -> &Path {
        &self.path
    }
}
