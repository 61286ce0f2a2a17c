//! Finalises an unpacked layer when the layers below it are known: whiteouts, hard links to lower
//! files, and attributes of directories.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStringExt;

use nix::fcntl::{AtFlags, OFlag, openat, readlinkat};
use nix::sys::stat::{Mode, SFlag, mknodat};
use nix::unistd::{linkat, symlinkat};

use super::attributes::{Attributes, is_directory, new_file, set_opaque};
use super::lower::{Lower, LowerEntry};
use super::path;
use super::tree::{OpenError, Tree};
use super::unpack::{Pending, apply_directory_attributes};
use crate::store::{StoreError, StoreResult};

/// The result of finalising a layer.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Finalised {
    /// The layer hides everything below it.
    pub(crate) opaque_root: bool,
    /// Bytes of files that were copied up from the layers below.
    pub(crate) copied: u64,
}

/// Finalises the layer in `root`.
pub(crate) fn finalise(
    root: BorrowedFd<'_>,
    pending: &mut Pending,
    lower: &Lower,
) -> StoreResult<Finalised> {
    let tree = Tree::new(root).map_err(|source| failed("open", b"", source))?;
    let mut finaliser = Finaliser {
        tree,
        pending,
        lower,
        changed_directories: BTreeSet::new(),
        finalised: Finalised::default(),
    };
    finaliser.tree.implicit = std::mem::take(&mut finaliser.pending.implicit);
    finaliser.create_links()?;
    finaliser.create_opaque_directories()?;
    finaliser.create_whiteouts()?;
    finaliser.copy_attributes_from_below()?;
    finaliser.restore_times()?;
    Ok(finaliser.finalised)
}

struct Finaliser<'a> {
    tree: Tree,
    pending: &'a mut Pending,
    lower: &'a Lower,
    /// Directories that got new entries, so their times have changed.
    changed_directories: BTreeSet<Vec<u8>>,
    finalised: Finalised,
}

impl Finaliser<'_> {
    /// Creates hard links to files of the layers below. The target is copied up first, so that both
    /// names are one file.
    fn create_links(&mut self) -> StoreResult<()> {
        for (name, target) in std::mem::take(&mut self.pending.links) {
            if self.stat(&target)?.is_none() {
                let missing = || {
                    invalid_entry(
                        &name,
                        &format!(
                            "a hard link to {}, which does not exist",
                            String::from_utf8_lossy(&target)
                        ),
                    )
                };
                let entry = self.lookup(&target)?.ok_or_else(missing)?;
                if is_directory(&entry.stat) {
                    return Err(invalid_entry(&name, "a hard link to a directory"));
                }
                self.copy_up(&entry, &target)?;
            }
            let (source, source_name) = self.open_parent(&target)?;
            let (directory, link_name) = self.open_parent(&name)?;
            linkat(
                &*source,
                source_name,
                &*directory,
                link_name,
                AtFlags::empty(),
            )
            .map_err(|error| failed("link", &name, error))?;
        }
        Ok(())
    }

    fn create_opaque_directories(&mut self) -> StoreResult<()> {
        for path in self.pending.opaque.clone() {
            if path.is_empty() {
                self.finalised.opaque_root = true;
                continue;
            }
            let below = self
                .lookup(&path)?
                .is_some_and(|entry| is_directory(&entry.stat));
            if !below {
                continue;
            }
            match self.stat(&path)? {
                Some(stat) if is_directory(&stat) => {}
                Some(_) => continue,
                None => {
                    let Some(()) = self.make_directory(&path)? else {
                        continue;
                    };
                }
            }
            self.hide_content(&path)?;
        }
        Ok(())
    }

    fn create_whiteouts(&mut self) -> StoreResult<()> {
        for path in self.pending.whiteouts.clone() {
            // Files that the layers below don't have need no whiteout.
            let Some(entry) = self.lookup(&path)? else {
                continue;
            };
            match self.stat(&path)? {
                Some(stat) if is_directory(&stat) => {
                    if is_directory(&entry.stat) {
                        self.hide_content(&path)?;
                    }
                }
                Some(_) => {}
                None => self.hide(&path)?,
            }
        }
        Ok(())
    }

    fn hide(&mut self, path: &[u8]) -> StoreResult<()> {
        let Some((above, name)) = path::split(path) else {
            return Ok(());
        };
        let directory = match self.tree.directory(above, true) {
            Ok(directory) => directory,
            // This layer has a file in place of the directory, which hides it already.
            Err(OpenError::Symlink | OpenError::NotDirectory) => return Ok(()),
            Err(error) => return Err(open_error(path, error)),
        };
        self.changed_directories.insert(above.to_vec());
        mknodat(&*directory, name, SFlag::S_IFCHR, Mode::empty(), 0)
            .map_err(|error| failed("make whiteout", path, error))
    }

    fn hide_content(&mut self, path: &[u8]) -> StoreResult<()> {
        let (directory, name) = self.open_parent(path)?;
        set_opaque(directory.as_fd(), name).map_err(|error| failed("make opaque", path, error))
    }

    /// Creates a directory; `None` if this layer has a file in its path.
    fn make_directory(&mut self, path: &[u8]) -> StoreResult<Option<()>> {
        let above = path::split(path).map_or(&b""[..], |(above, _)| above);
        self.changed_directories.insert(above.to_vec());
        match self.tree.directory(path, true) {
            Ok(_) => Ok(Some(())),
            Err(OpenError::Symlink | OpenError::NotDirectory) => Ok(None),
            Err(error) => Err(open_error(path, error)),
        }
    }

    /// Directories without an entry in the archive get the attributes that they have in the layers
    /// below.
    fn copy_attributes_from_below(&mut self) -> StoreResult<()> {
        let implicit = std::mem::take(&mut self.tree.implicit);
        for path in implicit.iter().rev() {
            let below = if self.hidden_by_this_layer(path) {
                None
            } else {
                self.lookup(path)?.filter(|entry| is_directory(&entry.stat))
            };
            let attributes = match below {
                Some(entry) => entry
                    .attributes()
                    .map_err(|error| failed("read attributes of", path, error))?,
                None => Attributes::of_unknown_directory(),
            };
            apply_directory_attributes(&mut self.tree, path, &attributes)?;
        }
        Ok(())
    }

    /// Restores the times of directories that got new entries.
    fn restore_times(&mut self) -> StoreResult<()> {
        for path in &self.changed_directories {
            if let Some(attributes) = self.pending.directories.get(path) {
                apply_directory_attributes(&mut self.tree, path, attributes)?;
            }
        }
        Ok(())
    }

    fn hidden_by_this_layer(&self, path: &[u8]) -> bool {
        let Pending {
            whiteouts, opaque, ..
        } = &*self.pending;
        path::self_and_parents(path).any(|above| whiteouts.contains(above))
            || path::self_and_parents(path)
                .skip(1)
                .any(|above| opaque.contains(above))
    }

    fn copy_up(&mut self, entry: &LowerEntry, path: &[u8]) -> StoreResult<()> {
        let attributes = entry
            .attributes()
            .map_err(|error| failed("read attributes of", path, error))?;
        let (directory, name) = self.open_parent(path)?;
        let copied = match entry.stat.st_mode & libc::S_IFMT {
            libc::S_IFREG => copy_file(entry, directory.as_fd(), name, &attributes),
            libc::S_IFLNK => copy_symlink(entry, directory.as_fd(), name, &attributes).map(|()| 0),
            kind => copy_node(entry, kind, directory.as_fd(), name, &attributes).map(|()| 0),
        };
        self.finalised.copied += copied.map_err(|error| failed("copy up", path, error))?;
        Ok(())
    }

    /// Opens the parent directory of a path, and creates it if it is missing. Returns it with the
    /// last component.
    fn open_parent<'p>(
        &mut self,
        path: &'p [u8],
    ) -> StoreResult<(std::rc::Rc<std::os::fd::OwnedFd>, &'p [u8])> {
        let (above, name) = path::split(path).unwrap_or((b"", b"."));
        self.changed_directories.insert(above.to_vec());
        let directory = self
            .tree
            .directory(above, true)
            .map_err(|error| open_error(path, error))?;
        Ok((directory, name))
    }

    fn stat(&mut self, path: &[u8]) -> StoreResult<Option<nix::sys::stat::FileStat>> {
        self.tree
            .stat(path)
            .map_err(|error| open_error(path, error))
    }

    fn lookup(&self, path: &[u8]) -> StoreResult<Option<LowerEntry>> {
        self.lower
            .lookup(path)
            .map_err(|error| failed("look up", path, error))
    }
}

fn copy_file(
    entry: &LowerEntry,
    directory: BorrowedFd<'_>,
    name: &[u8],
    attributes: &Attributes,
) -> io::Result<u64> {
    let source = openat(
        &entry.above,
        entry.name.as_slice(),
        OFlag::O_RDONLY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC,
        Mode::empty(),
    )?;
    let mut target = new_file(directory, name)?;
    let copied = io::copy(&mut File::from(source), &mut target)?;
    attributes.apply_to_file(target.as_fd())?;
    Ok(copied)
}

fn copy_symlink(
    entry: &LowerEntry,
    directory: BorrowedFd<'_>,
    name: &[u8],
    attributes: &Attributes,
) -> io::Result<()> {
    let target = readlinkat(&entry.above, entry.name.as_slice())?.into_vec();
    symlinkat(target.as_slice(), directory, name)?;
    attributes.apply_to_symlink(directory, name)
}

fn copy_node(
    entry: &LowerEntry,
    kind: u32,
    directory: BorrowedFd<'_>,
    name: &[u8],
    attributes: &Attributes,
) -> io::Result<()> {
    mknodat(
        directory,
        name,
        SFlag::from_bits_truncate(kind),
        Mode::S_IRUSR | Mode::S_IWUSR,
        entry.stat.st_rdev,
    )?;
    attributes.apply_to_node(directory, name)
}

fn invalid_entry(path: &[u8], reason: &str) -> StoreError {
    StoreError::Entry {
        entry: String::from_utf8_lossy(path).into_owned(),
        reason: reason.to_owned(),
    }
}

fn open_error(path: &[u8], error: OpenError) -> StoreError {
    match error {
        OpenError::Io(error) => failed("open directory of", path, error),
        OpenError::Symlink => invalid_entry(path, "it passes through a symlink"),
        OpenError::NotDirectory | OpenError::Absent => {
            invalid_entry(path, "it passes through something that is not a directory")
        }
    }
}

fn failed(operation: &'static str, path: &[u8], error: impl Into<io::Error>) -> StoreError {
    StoreError::Io {
        operation,
        object: String::from_utf8_lossy(path).into_owned(),
        source: error.into(),
    }
}
