//! The mark of a pending restart: a named pipe below the run root. The process that waits for the
//! restart keeps it open for reading. So the kernel knows whether there is such a process, and a
//! byte in the pipe wakes it.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::time::Duration;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;
use sys::files::if_there;

use crate::error::{Error, Result};
use crate::state::json;

/// Marks a restart as pending. An earlier mark is replaced in one step, and the processes that wait
/// for it are woken.
pub(super) fn create(path: &Path) -> Result<()> {
    let earlier = Pending::open(path)?;
    let draft = path.with_extension("new");
    match mkfifo(&draft, Mode::S_IRUSR | Mode::S_IWUSR) {
        Ok(()) | Err(Errno::EEXIST) => {}
        Err(errno) => return Err(Error::errno("make", &draft)(errno)),
    }
    fs::rename(&draft, path).map_err(Error::io("make", path))?;
    earlier.map_or(Ok(()), |earlier| earlier.wake(path))
}

/// Removes the mark and wakes the processes that wait for the restart. Returns whether there was
/// one.
pub(super) fn remove(path: &Path) -> Result<bool> {
    let Some(pending) = Pending::open(path)? else {
        return Ok(false);
    };
    json::remove(path)?;
    pending.wake(path).map(|()| true)
}

/// A pending restart, opened by the process that carries it out.
#[derive(Debug)]
pub(crate) struct Pending(File);

impl Pending {
    /// `None` if no restart is pending.
    pub(crate) fn open(path: &Path) -> Result<Option<Pending>> {
        // Also for writing: otherwise poll(2) would report a hang-up whenever a `Watch` is closed.
        let pipe = if_there(open(path, true)).map_err(Error::io("open", path))?;
        Ok(pipe.map(Pending).filter(Pending::is_current))
    }

    /// Whether the restart was neither cancelled nor carried out by another process.
    pub(crate) fn is_current(&self) -> bool {
        self.0.metadata().is_ok_and(|meta| meta.nlink() > 0)
    }

    /// Nobody reads the byte, so it wakes all processes that have the pipe open.
    fn wake(mut self, path: &Path) -> Result<()> {
        self.0.write_all(&[0]).map_err(Error::io("write", path))
    }

    /// Sleeps for `delay`, or until the restart is cancelled.
    pub(crate) fn sleep(&self, delay: Duration) -> Result<()> {
        let timeout = PollTimeout::try_from(delay).unwrap_or(PollTimeout::MAX);
        wait(&self.0, PollFlags::POLLIN, timeout)
    }
}

/// What another process sees of a restart.
#[derive(Debug)]
pub(super) enum Watch {
    NotPending,
    /// No process waits for it: none was started yet, or it was killed.
    Unattended,
    Attended(File),
}

impl Watch {
    pub(super) fn open(path: &Path) -> Result<Watch> {
        match if_there(open(path, false)) {
            Ok(Some(pipe)) => Ok(Watch::Attended(pipe)),
            Ok(None) => Ok(Watch::NotPending),
            Err(error) if error.raw_os_error() == Some(libc::ENXIO) => Ok(Watch::Unattended),
            Err(error) => Err(Error::io("open", path)(error)),
        }
    }
}

/// Waits until no process has the pipe open for reading.
pub(super) fn wait_until_unattended(pipe: &File) -> Result<()> {
    // POLLERR is reported without asking for it.
    wait(pipe, PollFlags::empty(), PollTimeout::NONE)
}

fn open(path: &Path, read: bool) -> io::Result<File> {
    File::options()
        .read(read)
        .write(true)
        .custom_flags(libc::O_NONBLOCK)
        .open(path)
}

fn wait(pipe: &File, events: PollFlags, timeout: PollTimeout) -> Result<()> {
    loop {
        match poll(&mut [PollFd::new(pipe.as_fd(), events)], timeout) {
            Ok(_) => return Ok(()),
            Err(Errno::EINTR) => {}
            Err(errno) => return Err(Error::errno("wait for", "the restart")(errno)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_waiting_process_is_seen_and_woken() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("restart");
        assert!(matches!(Watch::open(&path), Ok(Watch::NotPending)));
        create(&path).unwrap();
        assert!(matches!(Watch::open(&path), Ok(Watch::Unattended)));
        let pending = Pending::open(&path).unwrap().unwrap();
        let Ok(Watch::Attended(pipe)) = Watch::open(&path) else {
            panic!("the restart is not attended");
        };
        create(&path).unwrap();
        pending.sleep(Duration::from_secs(3600)).unwrap();
        assert!(!pending.is_current());
        drop(pending);
        wait_until_unattended(&pipe).unwrap();
        assert!(remove(&path).unwrap());
        assert!(!remove(&path).unwrap());
    }
}
