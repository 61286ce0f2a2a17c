//! Locks on files and directories that are found by their path, and may be removed at any time.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use sys::files::if_there;

use crate::error::{Error, Result};

#[derive(Debug)]
pub(crate) struct Lock(sys::lock::Lock);

impl Lock {
    /// Waits for the lock on a file or directory; `None` if it doesn't exist or is removed
    /// meanwhile.
    pub(crate) fn wait(path: &Path) -> Result<Option<Lock>> {
        take(path, |file| sys::lock::Lock::wait(file).map(Some))
    }

    /// Waits for a shared lock on a file or directory; `None` if it doesn't exist or is removed
    /// meanwhile.
    pub(crate) fn share(path: &Path) -> Result<Option<Lock>> {
        take(path, |file| sys::lock::Lock::share(file).map(Some))
    }

    /// Locks without waiting; `None` also if another process holds the lock.
    pub(crate) fn attempt(path: &Path) -> Result<Option<Lock>> {
        take(path, sys::lock::Lock::attempt)
    }

    /// The locked file or directory.
    pub(crate) fn file(&self) -> &File {
        &self.0
    }

    /// Whether the locked file or directory still has its name.
    pub(crate) fn is_linked(&self) -> bool {
        self.file().metadata().is_ok_and(|meta| meta.nlink() > 0)
    }
}

fn take(
    path: &Path,
    how: impl Fn(File) -> io::Result<Option<sys::lock::Lock>>,
) -> Result<Option<Lock>> {
    let identity = |status: std::fs::Metadata| (status.dev(), status.ino());
    while let Some(file) = if_there(File::open(path)).map_err(Error::io("open", path))? {
        let taken = how(file).map_err(Error::io("lock", path))?;
        let Some(lock) = taken.map(Lock).filter(Lock::is_linked) else {
            break;
        };
        // It may have been renamed meanwhile, and another one may have taken its place.
        if lock.file().metadata().map(identity).ok() == path.metadata().map(identity).ok() {
            return Ok(Some(lock));
        }
    }
    Ok(None)
}

/// Whether another process holds the lock on `path`. Takes the lock for a moment.
pub(crate) fn is_held(path: &Path) -> Result<bool> {
    sys::lock::is_held(path).map_err(Error::io("check the lock on", path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_has_one_holder() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lock");
        assert!(Lock::attempt(&path).unwrap().is_none(), "missing");
        assert!(!is_held(&path).unwrap());
        std::fs::write(&path, "").unwrap();
        let held = Lock::attempt(&path).unwrap().unwrap();
        assert!(is_held(&path).unwrap());
        assert!(Lock::attempt(&path).unwrap().is_none(), "held");
        drop(held);
        assert!(!is_held(&path).unwrap());
        assert!(Lock::wait(&path).unwrap().is_some());
    }

    #[test]
    fn a_removed_directory_is_not_locked() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("d");
        std::fs::create_dir(&path).unwrap();
        let lock = Lock::wait(&path).unwrap().unwrap();
        std::fs::remove_dir(&path).unwrap();
        assert!(!lock.is_linked());
    }
}
