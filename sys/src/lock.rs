//! Locks of files and directories (flock(2)). They end with their holder, also if it is killed.

use std::fs::File;
use std::io;
use std::ops::{Deref, DerefMut};
use std::path::Path;

use rustix::fs::{FlockOperation, flock};
use rustix::io::{Errno, retry_on_intr};

use crate::files::if_there;

/// A locked file. It is unlocked when this is dropped, even if a process that was just forked has
/// the descriptor for another moment.
#[derive(Debug)]
pub struct Lock(File);

impl Lock {
    /// Waits for the lock.
    pub fn wait(file: File) -> io::Result<Lock> {
        retry_on_intr(|| flock(&file, FlockOperation::LockExclusive))?;
        Ok(Lock(file))
    }

    /// Waits for a lock that others can share. All other locks are exclusive.
    pub fn share(file: File) -> io::Result<Lock> {
        retry_on_intr(|| flock(&file, FlockOperation::LockShared))?;
        Ok(Lock(file))
    }

    /// Takes the lock; `None` if it is already held.
    pub fn attempt(file: File) -> io::Result<Option<Lock>> {
        if take(&file, FlockOperation::NonBlockingLockExclusive)? {
            Ok(Some(Lock(file)))
        } else {
            Ok(None)
        }
    }
}

impl Deref for Lock {
    type Target = File;

    fn deref(&self) -> &File {
        &self.0
    }
}

impl DerefMut for Lock {
    fn deref_mut(&mut self) -> &mut File {
        &mut self.0
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        let _ = flock(&self.0, FlockOperation::Unlock);
    }
}

/// Opens a file to be locked, and creates it if it is missing.
pub fn open(path: &Path) -> io::Result<File> {
    File::options()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)
}

/// Whether a file or directory is locked; `false` if it is missing.
pub fn is_held(path: &Path) -> io::Result<bool> {
    let Some(file) = if_there(File::open(path))? else {
        return Ok(false);
    };
    let is_free = take(&file, FlockOperation::NonBlockingLockShared)?;
    if is_free {
        flock(&file, FlockOperation::Unlock)?;
    }
    Ok(!is_free)
}

/// Waits until an open file is unlocked.
pub fn wait_until_free(file: &File) -> io::Result<()> {
    retry_on_intr(|| flock(file, FlockOperation::LockShared))?;
    Ok(flock(file, FlockOperation::Unlock)?)
}

fn take(file: &File, how: FlockOperation) -> io::Result<bool> {
    match flock(file, how) {
        Ok(()) => Ok(true),
        Err(Errno::WOULDBLOCK) => Ok(false),
        Err(errno) => Err(errno.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_has_one_holder() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("lock");
        assert!(!is_held(&path).unwrap(), "missing");
        let held = Lock::attempt(open(&path).unwrap()).unwrap().unwrap();
        assert!(is_held(&path).unwrap());
        assert!(Lock::attempt(open(&path).unwrap()).unwrap().is_none());
        // Simulates the copy in a forked process.
        let copy = held.try_clone().unwrap();
        drop(held);
        assert!(!is_held(&path).unwrap());
        wait_until_free(&copy).unwrap();
        Lock::wait(copy).unwrap();
    }
}
