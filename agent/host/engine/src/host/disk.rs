//! The file system of the data root.

use std::fs::File;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use diagnosis::{Advice, Kind, Problem, Subject};
use nix::sys::statvfs::statvfs;
use spec::units::binary;

/// The free bytes below which no container should be added. On a small disk, the limit is a
/// The free bytes below which many images can't be pulled.
const LOW_BELOW: u64 = 512 << 20;

/// The state of a file system. As for df(1), blocks that are reserved for root don't count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Disk {
    /// Bytes in use.
    pub used: u64,
    /// Bytes that are free.
    pub available: u64,
    /// The `errno` with which it refuses a new file.
    refusal: Option<i32>,
}

impl Disk {
    /// Examines the file system of a directory; `None` if that doesn't exist.
    pub fn of(directory: &Path) -> Option<Disk> {
        let disk = statvfs(directory).ok()?;
        // A file system that has shut down after an error may not show that in its flags.
        let probe = File::options()
            .write(true)
            .custom_flags(libc::O_TMPFILE)
            .open(directory);
        Some(Disk {
            used: disk.blocks().saturating_sub(disk.blocks_free()) * disk.fragment_size(),
            available: disk.blocks_available() * disk.fragment_size(),
            refusal: probe.err().and_then(|error| error.raw_os_error()),
        })
    }

    /// Why no container should be added: it is `full` or `read-only`.
    pub fn fault(&self) -> Option<&'static str> {
        self.fault_with_reserve(spec::disk::RESERVE)
    }

    /// Returns the [fault](Self::fault) of a disk that is full below this many free bytes. A small
    /// disk keeps at most 2 % free.
    pub(crate) fn fault_with_reserve(&self, reserve: u64) -> Option<&'static str> {
        let is_full = self.available < reserve.min((self.used + self.available) / 50);
        match self.refusal {
            Some(libc::EROFS | libc::EIO) => Some(spec::disk::READ_ONLY),
            Some(libc::ENOSPC | libc::EDQUOT) => Some(spec::disk::FULL),
            _ => is_full.then_some(spec::disk::FULL),
        }
    }

    /// Whether it takes files of a moderate size.
    pub(crate) fn has_room(&self) -> bool {
        self.refusal.is_none() && self.available >= LOW_BELOW
    }

    /// Returns the problem of the disk that holds `directory`. It begins before the disk is full.
    pub fn problem(&self, directory: &Path) -> Option<Problem> {
        let problem = |cause: String| Problem::new(Subject::Host, Kind::Disk, cause);
        let directory = directory.display();
        if matches!(self.refusal, Some(libc::EROFS | libc::EIO)) {
            let advice = Advice::text("see `dmesg` for errors of its disk");
            return Some(problem(format!("{directory} is read-only")).with_advice(advice));
        }
        let is_low = self.available < LOW_BELOW
            || spec::disk::is_nearly_full(self.used, self.used + self.available);
        let state = match self.fault() {
            Some(_) => " and is full",
            None if is_low => "",
            None => return None,
        };
        let cause = format!("{directory} has {} left{state}", binary(self.available));
        Some(problem(cause).with_advice(Advice::text(spec::disk::MAKE_ROOM)))
    }
}
