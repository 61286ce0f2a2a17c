//! Walks a directory tree in the order of its names, while untrusted processes may change it.
//!
//! Every step uses one name and the descriptor of its directory, and follows no symlink. A file is
//! opened for reading only after its descriptor showed that it is a regular file. So the walk can't
//! be led out of the tree, or made to open a device.

use std::cell::OnceCell;
use std::collections::HashMap;
use std::collections::hash_map::Entry as Slot;
use std::ffi::{CString, OsStr};
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::{OsStrExt, OsStringExt};

use nix::dir::Dir;
use nix::errno::Errno;
use nix::fcntl::{OFlag, openat, readlinkat};
use nix::sys::stat::{FileStat, Mode, fstat, major, minor};
use nix::sys::statfs::{PROC_SUPER_MAGIC, SYSFS_MAGIC, fstatfs};
use sys::files::beneath;

use super::archive::{Entry, Kind};
use super::attributes::{Attributes, is_directory};
use super::path;
use crate::store::{StoreError, StoreResult};

/// The most directories in a path. Each one takes a descriptor during a walk.
pub(super) const MAX_DEPTH: usize = 512;

/// A file or directory that the walk has reached.
pub(super) struct WalkEntry<'a> {
    /// Its path: that of the start, and the names below it.
    pub(super) path: &'a [u8],
    pub(super) directory: BorrowedFd<'a>,
    /// Its name in `directory`.
    pub(super) name: &'a [u8],
    pub(super) stat: FileStat,
    /// A descriptor of the file, opened with `O_PATH`.
    handle: OwnedFd,
    xattrs: OnceCell<Vec<(CString, Vec<u8>)>>,
}

/// Whether the walk enters a directory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    Enter,
    Skip,
}

/// Calls `visit` for `name` in `directory` and everything below it, parents first. `path` is the
/// path that `name` is reported under.
///
/// Files that disappear meanwhile are left out, and so is the content of procfs and sysfs.
pub(super) fn walk(
    directory: BorrowedFd<'_>,
    name: &[u8],
    path: &[u8],
    visit: &mut dyn FnMut(&WalkEntry<'_>) -> StoreResult<Next>,
) -> StoreResult<()> {
    let start = WalkEntry::open(directory, name, path).map_err(failed("open", path))?;
    descend(&start, None, 0, visit)
}

fn descend(
    found: &WalkEntry<'_>,
    parent_device: Option<libc::dev_t>,
    depth: usize,
    visit: &mut dyn FnMut(&WalkEntry<'_>) -> StoreResult<Next>,
) -> StoreResult<()> {
    if visit(found)? == Next::Skip || !is_directory(&found.stat) {
        return Ok(());
    }
    let device = found.stat.st_dev;
    if parent_device != Some(device) && is_kernel_interface(&found.handle) {
        return Ok(());
    }
    if depth >= MAX_DEPTH {
        let reason = format!("it is more than {MAX_DEPTH} directories deep");
        return Err(failed("read", found.path)(io::Error::other(reason)));
    }
    for name in sorted_names(&found.handle).map_err(failed("list", found.path))? {
        let path = path::join(found.path, &name);
        match WalkEntry::open(found.handle.as_fd(), &name, &path) {
            Ok(below) => descend(&below, Some(device), depth + 1, visit)?,
            Err(Errno::ENOENT) => {}
            Err(error) => return Err(failed("open", &path)(error)),
        }
    }
    Ok(())
}

impl<'a> WalkEntry<'a> {
    fn open(
        directory: BorrowedFd<'a>,
        name: &'a [u8],
        path: &'a [u8],
    ) -> nix::Result<WalkEntry<'a>> {
        let flags = OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        let handle = openat(directory, name, flags, Mode::empty())?;
        Ok(WalkEntry {
            path,
            directory,
            name,
            stat: fstat(&handle)?,
            handle,
            xattrs: OnceCell::new(),
        })
    }

    /// Describes it as an entry of an archive; `None` for a socket, which is of no use without the
    /// process that listens on it.
    pub(super) fn entry(&self, links: &mut HardLinks) -> StoreResult<Option<Entry>> {
        let major = major(self.stat.st_rdev) as u32;
        let minor = minor(self.stat.st_rdev) as u32;
        let kind = match self.stat.st_mode & libc::S_IFMT {
            libc::S_IFDIR => Kind::Directory,
            libc::S_IFREG => Kind::File {
                size: self.stat.st_size as u64,
            },
            libc::S_IFLNK => Kind::Symlink {
                target: readlinkat(&self.handle, "")
                    .map_err(failed("read link", self.path))?
                    .into_vec(),
            },
            libc::S_IFCHR => Kind::Character { major, minor },
            libc::S_IFBLK => Kind::Block { major, minor },
            libc::S_IFIFO => Kind::Fifo,
            _ => return Ok(None),
        };
        Ok(Some(Entry {
            name: self.path.to_vec(),
            kind: links
                .earlier_path(self)
                .map_or(kind, |target| Kind::Hardlink { target }),
            attributes: self.attributes()?,
        }))
    }

    pub(super) fn attributes(&self) -> StoreResult<Attributes> {
        let xattrs = self.xattrs();
        let xattrs = xattrs.map_err(failed("read attributes of", self.path))?;
        Ok(Attributes::new(&self.stat, xattrs.to_vec()))
    }

    /// Returns all extended attributes of the file, as they were at the first call.
    pub(super) fn xattrs(&self) -> io::Result<&[(CString, Vec<u8>)]> {
        if let Some(known) = self.xattrs.get() {
            return Ok(known);
        }
        let read = sys::attributes::all(&beneath(self.directory, OsStr::from_bytes(self.name)))?;
        Ok(self.xattrs.get_or_init(|| read))
    }

    pub(super) fn handle(&self) -> BorrowedFd<'_> {
        self.handle.as_fd()
    }

    /// Opens a regular file for reading.
    pub(super) fn content(&self) -> io::Result<File> {
        File::open(format!("/proc/self/fd/{}", self.handle.as_raw_fd()))
    }
}

/// The first path of each file with several names, by device and inode.
#[derive(Default)]
pub(super) struct HardLinks(HashMap<(libc::dev_t, libc::ino_t), Vec<u8>>);

impl HardLinks {
    /// The path under which the same file was seen before.
    pub(super) fn earlier_path(&mut self, found: &WalkEntry<'_>) -> Option<Vec<u8>> {
        if is_directory(&found.stat) || found.stat.st_nlink < 2 {
            return None;
        }
        match self.0.entry((found.stat.st_dev, found.stat.st_ino)) {
            Slot::Occupied(first) => Some(first.get().clone()),
            Slot::Vacant(slot) => {
                slot.insert(found.path.to_vec());
                None
            }
        }
    }
}

/// The names in a directory, without `.` and `..`.
pub(super) fn sorted_names(directory: impl AsFd) -> nix::Result<Vec<Vec<u8>>> {
    let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
    let mut names = Vec::new();
    for entry in Dir::openat(directory, ".", flags, Mode::empty())? {
        let name = entry?.file_name().to_bytes().to_vec();
        if name != b"." && name != b".." {
            names.push(name);
        }
    }
    names.sort_unstable();
    Ok(names)
}

/// Whether the directory is in procfs or sysfs, whose files have no fixed content, and some no end.
fn is_kernel_interface(directory: &OwnedFd) -> bool {
    fstatfs(directory)
        .is_ok_and(|fs| [PROC_SUPER_MAGIC, SYSFS_MAGIC].contains(&fs.filesystem_type()))
}

/// Returns a function for `map_err` that adds the operation and a path in a tree to an error.
pub(super) fn failed<E: Into<io::Error>>(
    operation: &'static str,
    path: &[u8],
) -> impl FnOnce(E) -> StoreError {
    move |source| StoreError::Io {
        operation,
        object: match path {
            b"" => "/".to_owned(),
            _ => String::from_utf8_lossy(path).into_owned(),
        },
        source: source.into(),
    }
}
