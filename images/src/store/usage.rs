//! Measures disk usage.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::{StoreError, StoreResult};

/// Disk usage of a file or directory tree, in bytes. A file with several names counts once. Files that disappear meanwhile are ignored.
pub(crate) fn disk_size(path: &Path) -> StoreResult<u64> {
    let mut total = 0;
    let mut linked = BTreeSet::new();
    let mut rest = vec![path.to_owned()];
    while let Some(path) = rest.pop() {
        let metadata = match fs::symlink_metadata(&path) {
            Ok(metadata) => metadata,
            Err(error) if is_ignored(&error) => continue,
            Err(error) => return Err(StoreError::io("stat", &path)(error)),
        };
        if metadata.is_dir() || metadata.nlink() == 1 || linked.insert(metadata.ino()) {
            total += metadata.blocks() * 512;
        }
        if !metadata.is_dir() {
            continue;
        }
        let entries = match fs::read_dir(&path) {
            Ok(entries) => entries,
            Err(error) if is_ignored(&error) => continue,
            Err(error) => return Err(StoreError::io("list", &path)(error)),
        };
        for entry in entries {
            rest.push(entry.map_err(StoreError::io("list", &path))?.path());
        }
    }
    Ok(total)
}

/// Whether to ignore the error: the file is gone, or its path is too long.
fn is_ignored(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::NotFound || error.raw_os_error() == Some(libc::ENAMETOOLONG)
}
