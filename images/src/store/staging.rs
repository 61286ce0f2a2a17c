//! Directories that are being created or deleted.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use super::{Store, StoreError, StoreLock, StoreResult, names_in};

/// A directory below `staging/` to unpack a layer in. It is deleted on drop, unless it was
/// published.
#[derive(Debug)]
pub struct StagingDir {
    path: PathBuf,
    /// The directory `fs` in it.
    root: File,
    /// Locked while its owner is alive.
    _lock: File,
    published: bool,
}

impl Store {
    /// Creates a directory to unpack a layer in.
    ///
    /// # Errors
    /// I/O errors.
    pub fn staging(&self) -> StoreResult<StagingDir> {
        let path = self.root.join("staging").join(unique_name());
        let lock = {
            // Under the store's lock, so that `sweep` never sees the directory unlocked.
            let _locked = self.lock()?;
            DirBuilder::new()
                .mode(0o700)
                .create(&path)
                .map_err(StoreError::io("create", &path))?;
            let lock = File::open(&path).map_err(StoreError::io("open", &path))?;
            lock.lock().map_err(StoreError::io("lock", &path))?;
            lock
        };
        // Removes an inherited set-group-id bit, which would set the group of all files in it.
        fs::set_permissions(&path, Permissions::from_mode(0o700))
            .map_err(StoreError::io("set mode of", &path))?;
        let content = path.join("fs");
        DirBuilder::new()
            .mode(0o755)
            .create(&content)
            .map_err(StoreError::io("create", &content))?;
        let root = File::open(&content).map_err(StoreError::io("open", &content))?;
        Ok(StagingDir {
            path,
            root,
            _lock: lock,
            published: false,
        })
    }

    /// Deletes what killed processes left in `staging/` and `trash/`.
    pub(super) fn sweep(&self) -> StoreResult<()> {
        let staging = self.root.join("staging");
        let mut dead = Vec::new();
        if !names_in(&staging)?.is_empty() {
            let locked = self.lock()?;
            for name in names_in(&staging)? {
                let path = staging.join(name);
                if !is_locked(&path) {
                    dead.extend(self.to_trash(&locked, &path)?);
                }
            }
        }
        for name in names_in(&self.root.join("trash"))? {
            let path = self.root.join("trash").join(name);
            if !is_locked(&path) {
                dead.push(path);
            }
        }
        for path in dead {
            self.delete(&path)?;
        }
        self.sweep_leases()
    }

    /// Moves something to `trash/`. Pass the result to [`Store::delete`] after releasing the lock.
    pub(crate) fn to_trash(
        &self,
        _locked: &StoreLock,
        path: &Path,
    ) -> StoreResult<Option<PathBuf>> {
        let trash = self.root.join("trash").join(unique_name());
        match fs::rename(path, &trash) {
            Ok(()) => Ok(Some(trash)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(StoreError::io("move to trash", path)(error)),
        }
    }

    /// Deletes something in `trash/`. Needs no lock; several processes may do it at once.
    pub(crate) fn delete(&self, path: &Path) -> StoreResult<()> {
        let lock = File::open(path).ok();
        if let Some(Err(_)) = lock.as_ref().map(File::try_lock) {
            return Ok(());
        }
        let name = path
            .file_name()
            .map(|name| name.as_encoded_bytes())
            .unwrap_or_default();
        let trash = self.root.join("trash");
        let directory = File::open(&trash).map_err(StoreError::io("open", &trash))?;
        sys::tree::remove_at(directory.as_fd(), name).map_err(StoreError::io("delete", path))
    }
}

impl StagingDir {
    /// The directory that becomes the layer's root.
    pub(crate) fn root(&self) -> BorrowedFd<'_> {
        self.root.as_fd()
    }

    /// Returns its path. It is on the disk of the store.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Deletes something in the directory.
    pub(crate) fn remove(&self, name: &str) -> StoreResult<()> {
        File::open(&self.path)
            .and_then(|directory| sys::tree::remove_at(directory.as_fd(), name.as_bytes()))
            .map_err(StoreError::io("delete", &self.path.join(name)))
    }

    /// Moves the directory to its final name.
    pub(crate) fn publish(mut self, target: &Path) -> StoreResult<()> {
        fs::rename(&self.path, target).map_err(StoreError::io("rename to", target))?;
        self.published = true;
        Ok(())
    }
}

impl Drop for StagingDir {
    fn drop(&mut self) {
        if self.published {
            return;
        }
        // Best effort: `sweep` deletes the rest.
        let (Some(above), Some(name)) = (self.path.parent(), self.path.file_name()) else {
            return;
        };
        if let Ok(directory) = File::open(above) {
            let _ = sys::tree::remove_at(directory.as_fd(), name.as_encoded_bytes());
        }
    }
}

/// Whether a living process holds a lock on the file.
pub(crate) fn is_locked(path: &Path) -> bool {
    sys::lock::is_held(path).unwrap_or(false)
}

/// A unique file name.
pub(crate) fn unique_name() -> String {
    static COUNTER: AtomicU64 = AtomicU64::new(0);
    let now = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .map_or(0, |since| since.as_nanos());
    format!(
        "{}-{}-{now}",
        std::process::id(),
        COUNTER.fetch_add(1, Ordering::Relaxed)
    )
}
