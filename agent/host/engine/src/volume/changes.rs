//! Finds what was written to a directory after a copy of it was made.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use jiff::Timestamp;
use sys::files::if_there;

use crate::error::{Error, Result};

/// Lists the files of a tree that have changed.
#[derive(Debug)]
pub struct TreeChanges {
    /// The sorted paths from the root of the tree, each with a slash before it.
    pub paths: Vec<String>,
    /// The room that these files take on the disk.
    pub bytes: u64,
}

/// Finds what has changed in a directory, or whether a file has, since a time. A removal shows as a
/// change of its directory.
pub fn changed_since(root: &Path, since: Timestamp) -> Result<TreeChanges> {
    let mut paths = Vec::new();
    let mut bytes = 0;
    let mut left = vec![(root.to_owned(), PathBuf::new())];
    while let Some((full, path)) = left.pop() {
        let mut visit = || -> io::Result<()> {
            let status = full.symlink_metadata()?;
            if (status.ctime(), status.ctime_nsec())
                > (since.as_second(), since.subsec_nanosecond().into())
            {
                paths.push(format!("/{}", path.display()));
                bytes += status.blocks() * 512;
            }
            if status.is_dir() {
                for entry in fs::read_dir(&full)? {
                    let name = entry?.file_name();
                    left.push((full.join(&name), path.join(name)));
                }
            }
            Ok(())
        };
        if_there(visit()).map_err(Error::io("read", &full))?;
    }
    paths.sort();
    Ok(TreeChanges { paths, bytes })
}
