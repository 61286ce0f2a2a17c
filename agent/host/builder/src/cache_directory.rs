//! The directories of `RUN --mount=type=cache`, and the copies of clients' contexts.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use dockerfile::CacheSharing;
use engine::Engine;
use sys::files::if_there;

use crate::cache::retry;
use crate::error::{Error, Result};
use crate::progress::Running;

/// Locks a directory in `place`, and returns the path to mount with the lock. If it is missing,
/// `fill` creates its content.
pub(crate) fn lock(
    engine: &Engine,
    place: &Path,
    key: &str,
    id: &str,
    sharing: CacheSharing,
    fill: impl Fn(&Path) -> Result<()>,
    step: &Running<'_>,
) -> Result<(PathBuf, File)> {
    let mut copy = 0;
    retry(step, || {
        let directory = place.join(format!("{key}-{copy}"));
        if !directory.exists() {
            create(engine, &directory, id, &fill)?;
        }
        let lock = try_lock(&directory, sharing).map_err(Error::io("lock", &directory))?;
        if lock.is_none() && sharing == CacheSharing::Private {
            copy += 1;
        }
        Ok(lock.map(|lock| (directory.join("data"), lock)))
    })
}

/// The directory gets its name when it is complete.
fn create(
    engine: &Engine,
    directory: &Path,
    id: &str,
    fill: impl Fn(&Path) -> Result<()>,
) -> Result<()> {
    let workspace = engine.build_workspace()?;
    let draft = workspace.directory().join("cache");
    fs::create_dir(&draft)
        .and_then(|()| fs::write(draft.join("id"), id))
        .map_err(Error::io("create", &draft))?;
    fill(&draft.join("data"))?;
    match fs::rename(&draft, directory) {
        // Another build was quicker.
        Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
        other => other.map_err(Error::io("create", directory)),
    }
}

/// `None` if it is in use, or has just been pruned. Also records the time of its last use.
fn try_lock(directory: &Path, sharing: CacheSharing) -> io::Result<Option<File>> {
    let Some(file) = if_there(File::open(directory))? else {
        return Ok(None);
    };
    let locked = match sharing {
        CacheSharing::Shared => file.try_lock_shared(),
        CacheSharing::Locked | CacheSharing::Private => file.try_lock(),
    };
    match locked {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => return Ok(None),
        Err(TryLockError::Error(error)) => return Err(error),
    }
    let inode = if_there(fs::metadata(directory))?.map(|named| named.ino());
    if inode != Some(file.metadata()?.ino()) {
        return Ok(None);
    }
    file.set_modified(SystemTime::now())?;
    Ok(Some(file))
}
