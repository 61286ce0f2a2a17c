//! Where compose files, and the files that they name, are read from.

use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

/// All access of this crate to files. The default is the file system of this host.
#[derive(Clone, Copy, Debug)]
pub struct FileSystem {
    /// Reads a whole file.
    pub read: fn(&Path) -> io::Result<Vec<u8>>,
    /// Tells what a path leads to.
    pub kind: fn(&Path) -> PathKind,
}

/// What a path leads to, after symbolic links.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PathKind {
    /// Nothing has that name.
    Missing,
    /// A regular file.
    File,
    /// A directory.
    Directory,
    /// Anything else, such as a pipe or a broken link. Reading it tells more.
    Other,
}

impl Default for FileSystem {
    fn default() -> FileSystem {
        FileSystem {
            read: |path| std::fs::read(path),
            kind: |path| match path.metadata() {
                Ok(found) if found.is_file() => PathKind::File,
                Ok(found) if found.is_dir() => PathKind::Directory,
                _ if path.symlink_metadata().is_ok() => PathKind::Other,
                _ => PathKind::Missing,
            },
        }
    }
}

impl FileSystem {
    /// Reads a text file. The error is `InvalidData` if it is not UTF-8.
    pub fn read_to_string(&self, path: &Path) -> io::Result<String> {
        io::read_to_string(&(self.read)(path)?[..])
    }

    /// Whether a path leads to a directory.
    pub fn is_directory(&self, path: &Path) -> bool {
        (self.kind)(path) == PathKind::Directory
    }
}
