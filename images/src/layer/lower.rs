//! Looks up files in the layers below, as overlayfs will merge them.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::PathBuf;

use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, openat};
use nix::sys::stat::{FileStat, Mode, fstatat};

use super::attributes::{Attributes, is_directory, is_opaque, is_whiteout};
use super::path;
use super::walk::sorted_names;
use crate::store::{StoreError, StoreResult};

/// The roots of the layers below, topmost first, ending with the first that hides all layers below
/// it.
#[derive(Debug, Default)]
pub(crate) struct Lower {
    layers: Vec<OwnedFd>,
}

/// A file or directory in one of the layers.
pub(super) struct LowerEntry {
    /// The parent directory of the entry.
    pub(super) above: OwnedFd,
    /// Its name there, empty for the layer's root.
    pub(super) name: Vec<u8>,
    pub(super) stat: FileStat,
}

impl LowerEntry {
    pub(super) fn attributes(&self) -> io::Result<Attributes> {
        Attributes::read(self.above.as_fd(), &self.name, &self.stat)
    }

    /// Opens a directory that is not the layer's root.
    pub(super) fn open_directory(&self) -> io::Result<OwnedFd> {
        open_directory(&self.above, &self.name)
    }
}

/// The result of looking up a path in one layer.
enum Lookup {
    Found(LowerEntry),
    /// The next layer decides.
    NotInLayer,
    /// The path is hidden, even if a lower layer has it.
    Hidden,
}

impl Lower {
    pub(crate) fn new(layers: Vec<OwnedFd>) -> Lower {
        Lower { layers }
    }

    /// Opens the roots of the layers, topmost first.
    pub(crate) fn open(roots: &[PathBuf]) -> StoreResult<Lower> {
        let mut layers = Vec::new();
        for root in roots {
            layers.push(
                File::open(root)
                    .map_err(StoreError::io("open", root))?
                    .into(),
            );
        }
        Ok(Lower::new(layers))
    }

    /// The visible names in a directory that is not the root, sorted.
    pub(super) fn names(&self, directory: &[u8]) -> io::Result<Vec<Vec<u8>>> {
        let mut candidates = BTreeSet::new();
        for layer in &self.layers {
            if let Lookup::Found(entry) = lookup_in_layer(layer, directory)?
                && is_directory(&entry.stat)
            {
                candidates.extend(sorted_names(entry.open_directory()?)?);
            }
        }
        let mut names = Vec::new();
        for name in candidates {
            if self.lookup(&path::join(directory, &name))?.is_some() {
                names.push(name);
            }
        }
        Ok(names)
    }

    /// Looks up a path that has no `..`. Symlinks are not followed.
    pub(super) fn lookup(&self, path: &[u8]) -> io::Result<Option<LowerEntry>> {
        for layer in &self.layers {
            match lookup_in_layer(layer, path)? {
                Lookup::Found(entry) => return Ok(Some(entry)),
                Lookup::NotInLayer => {}
                Lookup::Hidden => return Ok(None),
            }
        }
        Ok(None)
    }
}

fn lookup_in_layer(layer: &OwnedFd, path: &[u8]) -> io::Result<Lookup> {
    let mut above = layer.try_clone()?;
    if path.is_empty() {
        let stat = fstatat(&above, ".", AtFlags::empty())?;
        return Ok(Lookup::Found(LowerEntry {
            above,
            name: Vec::new(),
            stat,
        }));
    }
    let parts: Vec<&[u8]> = path.split(|byte| *byte == b'/').collect();
    let mut hides_below = false;
    for (index, name) in parts.iter().enumerate() {
        let stat = match fstatat(&above, *name, AtFlags::AT_SYMLINK_NOFOLLOW) {
            Ok(stat) => stat,
            Err(Errno::ENOENT) => {
                return Ok(if hides_below {
                    Lookup::Hidden
                } else {
                    Lookup::NotInLayer
                });
            }
            Err(error) => return Err(error.into()),
        };
        if is_whiteout(&stat) {
            return Ok(Lookup::Hidden);
        }
        if index + 1 == parts.len() {
            return Ok(Lookup::Found(LowerEntry {
                above,
                name: name.to_vec(),
                stat,
            }));
        }
        if !is_directory(&stat) {
            return Ok(Lookup::Hidden);
        }
        hides_below |= is_opaque(above.as_fd(), name)?;
        above = open_directory(&above, name)?;
    }
    Ok(Lookup::NotInLayer)
}

fn open_directory(above: &OwnedFd, name: &[u8]) -> io::Result<OwnedFd> {
    let flags = OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
    Ok(openat(above, name, flags, Mode::empty())?)
}
