//! Ends a program that takes too long, or fills the disk.
//!
//! Few hosts have disk quotas turned on, so the files are measured while the program runs.

use std::io;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use sys::error::at;

use crate::error::Error;

/// The pause between two measurements. A program can exceed its limit by what it writes meanwhile.
const PAUSE: Duration = Duration::from_millis(100);

/// An amount of disk space.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Space {
    /// The bytes that are taken on the disk, or by a copy of the files if that is larger.
    pub bytes: u64,
    /// The number of files, directories and links.
    pub entries: u64,
}

impl Space {
    /// The most that a repository and its checkout may take on any disk.
    pub const MOST: Space = Space {
        bytes: 4_000_000_000,
        entries: 250_000,
    };
}

/// The paths that a program may write to, and the space that they may take together.
#[derive(Clone, Debug, Default)]
pub(crate) struct Disk {
    pub(super) paths: Vec<PathBuf>,
    pub(super) limit: Space,
}

impl Disk {
    /// Lets these paths grow to half of the room that they have on the file system of the first
    /// one, which also holds the manager's log.
    pub(crate) fn new(paths: Vec<PathBuf>) -> io::Result<Disk> {
        let status = rustix::fs::statvfs(&paths[0])?;
        let free = status.f_bavail.saturating_mul(status.f_frsize);

        // Measuring takes time, and changes nothing if the disk has enough room anyway.
        let mut bytes = Space::MOST.bytes;
        if free / 2 < bytes {
            bytes = bytes.min(free.saturating_add(measure(&paths)?.bytes) / 2);
        }
        let limit = Space {
            bytes,
            ..Space::MOST
        };
        Ok(Disk { paths, limit })
    }

    /// Fails with [`Error::TooLarge`] if the paths take more than their limit.
    pub(super) fn check(&self) -> Result<(), Error> {
        let used = measure(&self.paths)?;
        if used.bytes > self.limit.bytes || used.entries > self.limit.entries {
            return Err(Error::TooLarge(self.limit));
        }
        Ok(())
    }
}

fn measure(paths: &[PathBuf]) -> io::Result<Space> {
    let mut used = Space::default();
    for path in paths {
        let usage = sys::tree::usage(path).map_err(at(path))?;
        // Git leaves holes where a file has zeros, but a build or a mount copies them all.
        used.bytes = used.bytes.saturating_add(usage.disk.max(usage.content));
        used.entries += usage.entries;
    }
    Ok(used)
}

/// Returns when the sender of `running` is dropped, or with an error as soon as the program with
/// this name has exceeded a limit.
pub(super) fn watch(
    name: &'static str,
    time: Duration,
    disk: &Disk,
    running: Receiver<()>,
) -> Result<(), Error> {
    let deadline = Instant::now() + time;
    while running.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
        if Instant::now() >= deadline {
            return Err(Error::TooSlow(name, time));
        }
        disk.check()?;
    }
    Ok(())
}
