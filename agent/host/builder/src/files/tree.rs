//! A directory that is treated as a root: no path and no symbolic link leads out of it.
//!
//! [`Tree::resolve`] follows links inside the tree. All other methods take its results, and let the
//! kernel refuse every link ([`Root`]). So a context can't lead out either by changing while it
//! is read.

use std::ffi::{CString, OsStr, OsString};
use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use dockerfile::Ignore;
use nix::fcntl::{OFlag, readlinkat};
use sys::files::{beneath, if_there};
use sys::root::{Links, Root};

use crate::error::{Error, Result};

#[derive(Debug)]
pub(crate) struct Tree {
    root: OwnedFd,
    /// The patterns of `.dockerignore`.
    pub(crate) ignore: Ignore,
    /// It is an image. Files of a context count as owned by root.
    pub(crate) has_owners: bool,
}

/// The result of lstat(2), in less memory than [`Metadata`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stat {
    pub(crate) mode: u32,
    pub(crate) owner: (u32, u32),
    pub(crate) size: u64,
    /// The device and the inode.
    pub(crate) identity: (u64, u64),
    pub(crate) has_other_names: bool,
    /// The number of a device file.
    pub(crate) device: u64,
    /// The time of the last modification, in seconds and nanoseconds.
    pub(crate) modified: (i64, i64),
    pub(crate) changed: (i64, i64),
}

impl Stat {
    /// Returns the file type: `S_IFDIR`, `S_IFREG` and so on.
    pub(crate) fn kind(&self) -> u32 {
        self.mode & libc::S_IFMT
    }

    pub(crate) fn is_directory(&self) -> bool {
        self.kind() == libc::S_IFDIR
    }
}

impl Tree {
    /// The files of a context.
    pub(crate) fn of_directory(path: &Path) -> Result<Tree> {
        Ok(Tree {
            root: File::open(path).map_err(Error::io("open", path))?.into(),
            ignore: Ignore::default(),
            has_owners: false,
        })
    }

    /// The files of a mounted image.
    pub(crate) fn of_mount(root: OwnedFd) -> Tree {
        Tree {
            root,
            ignore: Ignore::default(),
            has_owners: true,
        }
    }

    pub(crate) fn root(&self) -> BorrowedFd<'_> {
        self.root.as_fd()
    }

    /// Follows all links in a path. The result is relative, and need not exist.
    pub(crate) fn resolve(&self, path: impl AsRef<Path>) -> Result<PathBuf> {
        let path = path.as_ref();
        let resolved = engine::resolve_in_root(&self.root, path);
        let resolved = resolved.map_err(Error::io("look up", path))?;
        Ok(resolved.iter().skip(1).collect())
    }

    /// `None` if there is no such file.
    pub(crate) fn stat(&self, path: &Path) -> Result<Option<Stat>> {
        let found = self.open(path, OFlag::O_PATH);
        match if_there(found.and_then(|file| file.metadata())) {
            Ok(metadata) => Ok(metadata.map(|metadata| self.describe(&metadata))),
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => Ok(None),
            Err(error) => Err(Error::io("look up", path)(error)),
        }
    }

    pub(crate) fn is_directory(&self, path: &Path) -> Result<bool> {
        Ok(self.stat(path)?.is_some_and(|stat| stat.is_directory()))
    }

    /// The directory that contains `path`, and the name in it.
    pub(crate) fn locate<'p>(&self, path: &'p Path) -> io::Result<(File, &'p OsStr)> {
        let directory = self.directory(path.parent().unwrap_or(path))?;
        Ok((directory, path.file_name().unwrap_or(OsStr::new("."))))
    }

    /// The entries of a directory, sorted by name.
    pub(crate) fn list(&self, path: &Path) -> Result<Vec<(OsString, Stat)>> {
        let list = || -> io::Result<_> {
            let directory = self.open(path, OFlag::O_PATH | OFlag::O_DIRECTORY)?;
            let mut entries = Vec::new();
            for entry in fs::read_dir(beneath(&directory, ""))? {
                let entry = entry?;
                if let Some(metadata) = if_there(entry.metadata())? {
                    entries.push((entry.file_name(), self.describe(&metadata)));
                }
            }
            entries.sort_unstable_by(|a, b| a.0.cmp(&b.0));
            Ok(entries)
        };
        list().map_err(Error::io("list", path))
    }

    pub(crate) fn directory(&self, path: &Path) -> io::Result<File> {
        self.open(path, OFlag::O_PATH | OFlag::O_DIRECTORY)
    }

    /// Opens a regular file for reading.
    pub(crate) fn content(&self, path: &Path) -> io::Result<File> {
        let file = self.open(path, OFlag::O_RDONLY | OFlag::O_NONBLOCK | OFlag::O_NOCTTY)?;
        if file.metadata()?.is_file() {
            Ok(file)
        } else {
            Err(io::Error::other("it is not a regular file"))
        }
    }

    pub(crate) fn link_target(&self, path: &Path) -> io::Result<PathBuf> {
        Ok(readlinkat(self.open(path, OFlag::O_PATH)?, "")?.into())
    }

    /// The extended attributes of a file that belong in an image.
    pub(crate) fn attributes(&self, path: &Path) -> io::Result<Attributes> {
        let (parent, name) = self.locate(path)?;
        sys::attributes::all(&beneath(&parent, name)).map(for_image)
    }

    fn open(&self, path: &Path, flags: OFlag) -> io::Result<File> {
        let root = Root::new(&self.root, Links::Refuse);
        Ok(root.open(path, flags | OFlag::O_NOFOLLOW)?.into())
    }

    fn describe(&self, metadata: &Metadata) -> Stat {
        Stat {
            mode: metadata.mode(),
            owner: if self.has_owners {
                (metadata.uid(), metadata.gid())
            } else {
                (0, 0)
            },
            size: metadata.size(),
            identity: (metadata.dev(), metadata.ino()),
            has_other_names: metadata.nlink() > 1 && !metadata.is_dir(),
            device: metadata.rdev(),
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
        }
    }
}

/// Names and values of extended attributes.
pub(crate) type Attributes = Vec<(CString, Vec<u8>)>;

pub(crate) fn for_image(mut attributes: Attributes) -> Attributes {
    attributes.retain(|(name, _)| is_image_attribute(name.to_bytes()));
    attributes
}

/// Whether an extended attribute belongs in an image: capabilities, and those of users.
pub fn is_image_attribute(name: &[u8]) -> bool {
    name == b"security.capability"
        || name.starts_with(b"user.") && !name.starts_with(b"user.overlay.")
}
