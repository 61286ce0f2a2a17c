//! The directory that a layer is written to. All access to it goes through this module.
//!
//! Every operation uses a single path component and the descriptor of its parent directory. These
//! descriptors come from [`Root`], which stays below the root and refuses symlinks. So no name
//! or link in a layer can reach anything outside.

use std::collections::{BTreeSet, HashMap};
use std::ffi::OsStr;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::ffi::OsStringExt;
use std::rc::Rc;

use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, readlinkat};
use nix::sys::stat::{FileStat, Mode, fstatat, mkdirat};
use nix::unistd::{UnlinkatFlags, unlinkat};
use sys::root::{Links, Root};

use super::path;

/// How many directories stay open. Archives list the entries of a directory together, so few are
/// needed.
const CACHED_DIRECTORIES: usize = 40;
/// How many symlinks are followed in one path (path_resolution(7)).
const MAX_LINKS: usize = 40;

/// Why a directory can't be opened.
#[derive(Debug)]
pub(super) enum OpenError {
    /// A component is a symlink.
    Symlink,
    /// A component is neither directory nor symlink.
    NotDirectory,
    /// A component does not exist.
    Absent,
    /// Any other I/O error.
    Io(io::Error),
}

impl From<Errno> for OpenError {
    fn from(error: Errno) -> OpenError {
        OpenError::Io(error.into())
    }
}

pub(super) struct Tree {
    root: Rc<OwnedFd>,
    cache: HashMap<Vec<u8>, Rc<OwnedFd>>,
    /// Directories that were created for an entry in them, without an entry of their own.
    pub(super) implicit: BTreeSet<Vec<u8>>,
}

impl Tree {
    pub(super) fn new(root: BorrowedFd<'_>) -> io::Result<Tree> {
        Ok(Tree {
            root: Rc::new(root.try_clone_to_owned()?),
            cache: HashMap::new(),
            implicit: BTreeSet::new(),
        })
    }

    /// Opens a directory. With `create`, missing directories are created (mode 0755) and added to
    /// `implicit`.
    pub(super) fn directory(
        &mut self,
        directory: &[u8],
        create: bool,
    ) -> Result<Rc<OwnedFd>, OpenError> {
        let Some((above, name)) = path::split(directory) else {
            return Ok(Rc::clone(&self.root));
        };
        if let Some(fd) = self.cache.get(directory) {
            return Ok(Rc::clone(fd));
        }
        let above = self.directory(above, create)?;
        let fd = match open_directory(above.as_fd(), name) {
            Err(OpenError::Absent) if create => {
                mkdirat(&*above, name, Mode::from_bits_truncate(0o755))?;
                self.implicit.insert(directory.to_vec());
                open_directory(above.as_fd(), name)?
            }
            other => other?,
        };
        if self.cache.len() >= CACHED_DIRECTORIES {
            self.cache.clear();
        }
        let fd = Rc::new(fd);
        self.cache.insert(directory.to_vec(), Rc::clone(&fd));
        Ok(fd)
    }

    /// Metadata of a path, without following symlinks; `None` if it or a parent does not exist.
    pub(super) fn stat(&mut self, path: &[u8]) -> Result<Option<FileStat>, OpenError> {
        let Some((above, name)) = path::split(path) else {
            return Ok(Some(fstatat(&*self.root, ".", AtFlags::empty())?));
        };
        match self.directory(above, false) {
            Ok(above) => match fstatat(&*above, name, AtFlags::AT_SYMLINK_NOFOLLOW) {
                Ok(stat) => Ok(Some(stat)),
                Err(Errno::ENOENT) => Ok(None),
                Err(error) => Err(error.into()),
            },
            Err(OpenError::Absent | OpenError::Symlink | OpenError::NotDirectory) => Ok(None),
            Err(other) => Err(other),
        }
    }

    /// Resolves a directory's path with the symlinks of this layer, without leaving the root.
    /// `None` if there are too many symlinks.
    pub(super) fn follow(&mut self, directory: &[u8]) -> Result<Option<Vec<u8>>, OpenError> {
        let mut rest: Vec<Vec<u8>> = directory
            .split(|byte| *byte == b'/')
            .rev()
            .map(<[u8]>::to_vec)
            .collect();
        let mut resolved: Vec<u8> = Vec::new();
        let mut links = 0;
        while let Some(part) = rest.pop() {
            match part.as_slice() {
                b"" | b"." => continue,
                b".." => {
                    resolved =
                        path::split(&resolved).map_or_else(Vec::new, |(above, _)| above.to_vec());
                    continue;
                }
                _ => {}
            }
            let target = match self.directory(&resolved, false) {
                Ok(fd) => match readlinkat(&*fd, part.as_slice()) {
                    Ok(target) => Some(target.into_vec()),
                    Err(Errno::EINVAL | Errno::ENOENT) => None,
                    Err(error) => return Err(error.into()),
                },
                Err(OpenError::Absent) => None,
                Err(other) => return Err(other),
            };
            match target {
                Some(target) => {
                    links += 1;
                    if links > MAX_LINKS {
                        return Ok(None);
                    }
                    if target.starts_with(b"/") {
                        resolved.clear();
                    }
                    rest.extend(target.split(|byte| *byte == b'/').rev().map(<[u8]>::to_vec));
                }
                None => resolved = path::join(&resolved, &part),
            }
        }
        Ok(Some(resolved))
    }

    /// Removes `name` in `directory` recursively; `path` is its full path. Returns whether it was a
    /// directory.
    pub(super) fn remove(
        &mut self,
        directory: BorrowedFd<'_>,
        name: &[u8],
        path: &[u8],
    ) -> io::Result<bool> {
        match unlinkat(directory, name, UnlinkatFlags::NoRemoveDir) {
            Ok(()) | Err(Errno::ENOENT) => return Ok(false),
            Err(Errno::EISDIR | Errno::EPERM) => {}
            Err(error) => return Err(error.into()),
        }
        self.cache.retain(|known, _| !is_at_or_below(known, path));
        self.implicit.retain(|known| !is_at_or_below(known, path));
        sys::tree::remove_at(directory, name)?;
        Ok(true)
    }
}

/// Whether `candidate` is `path` or something below it.
pub(super) fn is_at_or_below(candidate: &[u8], path: &[u8]) -> bool {
    candidate
        .strip_prefix(path)
        .is_some_and(|rest| rest.is_empty() || rest[0] == b'/')
}

/// Opens a single path component as a directory.
fn open_directory(above: BorrowedFd<'_>, name: &[u8]) -> Result<OwnedFd, OpenError> {
    let flags = OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW;
    let root = Root::new(above, Links::Refuse);
    match root.open(OsStr::from_bytes(name).as_ref(), flags) {
        Ok(fd) => Ok(fd),
        Err(Errno::ENOENT) => Err(OpenError::Absent),
        Err(Errno::ELOOP) => Err(OpenError::Symlink),
        Err(Errno::ENOTDIR) => match fstatat(above, name, AtFlags::AT_SYMLINK_NOFOLLOW) {
            Ok(stat) if stat.st_mode & libc::S_IFMT == libc::S_IFLNK => Err(OpenError::Symlink),
            _ => Err(OpenError::NotDirectory),
        },
        Err(error) => Err(error.into()),
    }
}
