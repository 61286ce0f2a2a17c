//! Reads the upper directory of an overlay mount: as a layer's archive, or as a list of changes.
//!
//! Overlayfs records a deleted file as a device 0:0, and a replaced directory with an attribute. A
//! layer has the entries `.wh.NAME` and `.wh..wh..opq` for them (image-spec, layer.md,
//! "Whiteouts").

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::PathBuf;

use nix::sys::stat::{Mode, SFlag, UtimensatFlags, fstat, mknodat, utimensat};
use nix::sys::time::TimeSpec;
use sys::files::beneath;

use super::archive::{Entry, Kind};
use super::attributes::{
    Attributes, MAX_ID, belongs_to_overlay, is_directory, is_opaque, is_whiteout,
};
use super::lower::Lower;
use super::pack::TarWriter;
use super::path::{self, NameKind};
use super::walk::{HardLinks, Next, WalkEntry, failed, sorted_names, walk};
use crate::store::{StoreError, StoreResult};

/// How a layer is written.
#[derive(Debug, Clone, Default)]
pub struct LayerOptions {
    /// Paths to leave out, such as mount points. They must not pass through symlinks. Directories
    /// that are in the writable layer only because of them are left out too.
    pub exclude: Vec<PathBuf>,
    /// Later modification times are replaced by this one, in seconds since the epoch:
    /// `SOURCE_DATE_EPOCH`.
    pub latest_time: Option<i64>,
}

/// A path that differs between a writable layer and its image.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Change {
    /// The absolute path.
    pub path: PathBuf,
    /// What happened to it.
    pub kind: ChangeKind,
}

/// What happened to a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ChangeKind {
    /// Its content or attributes changed, or something below it.
    Changed,
    /// The image does not have it.
    Added,
    /// Only the image has the path.
    Deleted,
}

/// An upper directory, and the layers below it.
pub(crate) struct Upper {
    root: OwnedFd,
    lower: Lower,
    /// Paths that are treated as if they were not there.
    left_out: BTreeSet<Vec<u8>>,
}

/// What writing the archive does to the upper directory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum UpperCleanup {
    /// The directory stays unchanged. A container may be using it.
    Unchanged,
    /// It becomes what unpacking the archive would give. Nobody else may be using it.
    Unpacked,
}

/// What an archive contains.
#[derive(Default)]
pub(crate) struct Totals {
    /// Bytes of its files.
    pub(crate) size: u64,
    pub(crate) entries: u64,
}

impl Upper {
    pub(crate) fn new(root: OwnedFd, lower: Lower, exclude: &[PathBuf]) -> StoreResult<Upper> {
        let excluded: BTreeSet<Vec<u8>> = exclude
            .iter()
            .map(|path| path::clamp(path.as_os_str().as_bytes()).path)
            .filter(|path| !path.is_empty())
            .collect();
        let parents: BTreeSet<&[u8]> = excluded
            .iter()
            .flat_map(|path| path::self_and_parents(path).skip(1))
            .collect();
        let own = Lower::new(vec![root.try_clone().map_err(failed("open", b""))?]);
        let mut upper = Upper {
            root,
            lower,
            left_out: excluded.clone(),
        };
        // In reverse order, a directory comes before its parent.
        for parent in parents.into_iter().rev() {
            if upper
                .has_nothing_else(&own, parent)
                .map_err(failed("read", parent))?
            {
                upper.left_out.insert(parent.to_vec());
            }
        }
        Ok(upper)
    }

    /// Writes the layer's archive, uncompressed.
    pub(crate) fn write_archive(
        &self,
        out: impl Write,
        latest_time: Option<i64>,
        cleanup: UpperCleanup,
    ) -> StoreResult<Totals> {
        let mut writer = LayerWriter {
            upper: self,
            tar: TarWriter::new(out),
            links: HardLinks::default(),
            latest_time: latest_time.unwrap_or(i64::MAX),
            in_place: cleanup == UpperCleanup::Unpacked,
            totals: Totals::default(),
        };
        self.walk(&mut |found| writer.visit(found))?;
        writer.tar.finish()?;
        Ok(writer.totals)
    }

    /// Lists all changes, sorted by path. The content of a deleted directory is not listed.
    pub(crate) fn changes(&self) -> StoreResult<Vec<Change>> {
        let mut changes = Vec::new();
        let mut report = |path: &[u8], kind| {
            let path = OsString::from_vec([b"/", path].concat()).into();
            changes.push(Change { path, kind });
        };
        // Directories in which nothing of the layers below is visible.
        let mut replaced: BTreeSet<Vec<u8>> = BTreeSet::new();
        self.walk(&mut |found| {
            let Some((parent, _)) = path::split(found.path) else {
                return Ok(Next::Enter);
            };
            if self.left_out.contains(found.path) {
                return Ok(Next::Skip);
            }
            match (self.is_below(found)?, is_whiteout(&found.stat)) {
                (true, true) => report(found.path, ChangeKind::Deleted),
                (true, false) => report(found.path, ChangeKind::Changed),
                (false, true) => {}
                (false, false) => report(found.path, ChangeKind::Added),
            }
            if is_directory(&found.stat) && (replaced.contains(parent) || self.hides(found)?) {
                replaced.insert(found.path.to_vec());
                for name in self.lost_names(found).map_err(failed("list", found.path))? {
                    report(&path::join(found.path, &name), ChangeKind::Deleted);
                }
            }
            Ok(Next::Enter)
        })?;
        changes.sort();
        Ok(changes)
    }

    fn walk(&self, visit: &mut dyn FnMut(&WalkEntry<'_>) -> StoreResult<Next>) -> StoreResult<()> {
        walk(self.root.as_fd(), b".", b"", visit)
    }

    /// Whether `path` is a directory that has only entries that are left out, and no changes of its
    /// own. `own` is the upper directory.
    fn has_nothing_else(&self, own: &Lower, path: &[u8]) -> io::Result<bool> {
        let Some(entry) = own.lookup(path)?.filter(|entry| is_directory(&entry.stat)) else {
            return Ok(false);
        };
        let names = sorted_names(entry.open_directory()?)?;
        let is_left_out = |name: &Vec<u8>| self.left_out.contains(&path::join(path, name));
        if names.is_empty() || !names.iter().all(is_left_out) {
            return Ok(false);
        }
        let Some(below) = self.lower.lookup(path)? else {
            return Ok(true);
        };
        // Then the directory of the layers below would not show through.
        for above in path::self_and_parents(path) {
            if is_opaque(self.root.as_fd(), above)? {
                return Ok(false);
            }
        }
        Ok(is_directory(&below.stat) && entry.attributes()?.same_access(&below.attributes()?))
    }

    /// Whether the layers below have something at the same path.
    fn is_below(&self, found: &WalkEntry<'_>) -> StoreResult<bool> {
        let below = self.lower.lookup(found.path);
        Ok(below.map_err(failed("look up", found.path))?.is_some())
    }

    /// Whether it is an opaque directory that has a directory below it to hide.
    fn hides(&self, found: &WalkEntry<'_>) -> StoreResult<bool> {
        let check = || -> io::Result<bool> {
            Ok(is_directory(&found.stat)
                && is_opaque(found.directory, found.name)?
                && (self.lower.lookup(found.path)?).is_some_and(|below| is_directory(&below.stat)))
        };
        check().map_err(failed("look up", found.path))
    }

    /// The names that the layers below have in a replaced directory, and the upper directory has
    /// not.
    fn lost_names(&self, found: &WalkEntry<'_>) -> io::Result<Vec<Vec<u8>>> {
        let own = sorted_names(found.handle())?;
        let mut names = self.lower.names(found.path)?;
        names.retain(|name| own.binary_search(name).is_err());
        Ok(names)
    }
}

struct LayerWriter<'a, W: Write> {
    upper: &'a Upper,
    tar: TarWriter<W>,
    links: HardLinks,
    latest_time: i64,
    in_place: bool,
    totals: Totals,
}

impl<W: Write> LayerWriter<'_, W> {
    fn visit(&mut self, found: &WalkEntry<'_>) -> StoreResult<Next> {
        if self.upper.left_out.contains(found.path) {
            self.remove(found, false)?;
            return Ok(Next::Skip);
        }
        let entry = if is_whiteout(&found.stat) {
            None
        } else {
            found.entry(&mut self.links)?
        };
        match entry {
            Some(entry) => self.add(found, entry)?,
            // A socket is not archived, but the file that it has replaced stays deleted.
            None => self.delete(found)?,
        }
        Ok(Next::Enter)
    }

    fn add(&mut self, found: &WalkEntry<'_>, mut entry: Entry) -> StoreResult<()> {
        check_representable(found)?;
        let time = entry.attributes.mtime.0.min(self.latest_time).max(0);
        entry.attributes.mtime = (time, 0);
        let hides = !found.path.is_empty() && self.upper.hides(found)?;
        self.settle(found, time, hides)
            .map_err(failed("add to the layer", found.path))?;
        // No layer decides about the mode or the owner of `/`.
        if found.path.is_empty() {
            return Ok(());
        }
        self.append(&entry, found)?;
        if hides {
            self.append(&marker(found.path, b".wh..opq"), found)?;
        }
        Ok(())
    }

    fn delete(&mut self, found: &WalkEntry<'_>) -> StoreResult<()> {
        let is_below = self.upper.is_below(found)?;
        if is_below && let Some((parent, name)) = path::split(found.path) {
            self.append(&marker(parent, name), found)?;
        }
        if is_below && is_whiteout(&found.stat) {
            return Ok(());
        }
        self.remove(found, is_below)
    }

    fn append(&mut self, entry: &Entry, found: &WalkEntry<'_>) -> StoreResult<()> {
        self.totals.entries += 1;
        if let Kind::File { size } = entry.kind {
            self.totals.size += size;
        }
        self.tar.append(entry, found)
    }

    /// Checks the attributes of overlayfs. In place, it removes those that are not needed, and sets
    /// the time that the archive has.
    fn settle(&self, found: &WalkEntry<'_>, time: i64, hides: bool) -> io::Result<()> {
        let path = beneath(found.directory, OsStr::from_bytes(found.name));
        for (name, _) in found.xattrs()? {
            if !belongs_to_overlay(name) {
                continue;
            }
            match name.to_bytes().splitn(3, |byte| *byte == b'.').last() {
                Some(b"redirect" | b"metacopy") => {
                    return Err(io::Error::other(
                        "overlayfs keeps its content elsewhere (redirect_dir or metacopy was on)",
                    ));
                }
                Some(b"opaque") if hides => {}
                _ if self.in_place => rustix::fs::lremovexattr(&path, name.as_c_str())?,
                _ => {}
            }
        }
        if self.in_place && (found.stat.st_mtime, found.stat.st_mtime_nsec) != (time, 0) {
            set_time(found.directory, found.name, TimeSpec::new(time, 0))?;
        }
        Ok(())
    }

    /// Removes from the upper directory what the archive does not have, or puts a whiteout in its
    /// place. The time of its directory stays.
    fn remove(&self, found: &WalkEntry<'_>, whiteout: bool) -> StoreResult<()> {
        let remove = || -> io::Result<()> {
            let before = fstat(found.directory)?;
            sys::tree::remove_at(found.directory, found.name)?;
            if whiteout {
                mknodat(
                    found.directory,
                    found.name,
                    SFlag::S_IFCHR,
                    Mode::empty(),
                    0,
                )?;
            }
            let time = TimeSpec::new(before.st_mtime, before.st_mtime_nsec);
            set_time(found.directory, b".", time)
        };
        if self.in_place {
            remove().map_err(failed("remove", found.path))
        } else {
            Ok(())
        }
    }
}

/// Refuses files that would be read back as something else, or not at all.
fn check_representable(found: &WalkEntry<'_>) -> StoreResult<()> {
    let reason = if path::name_kind(found.name) != NameKind::Normal {
        "in an image, names that start with .wh. mark deleted files; rename it".to_owned()
    } else if found.stat.st_uid.max(found.stat.st_gid) > MAX_ID {
        format!("its owner or group is larger than {MAX_ID}")
    } else {
        return Ok(());
    };
    Err(StoreError::Entry {
        entry: String::from_utf8_lossy(found.path).into_owned(),
        reason,
    })
}

/// The empty file `.wh.NAME` in a directory.
fn marker(directory: &[u8], name: &[u8]) -> Entry {
    Entry {
        name: path::join(directory, &[b".wh.", name].concat()),
        kind: Kind::File { size: 0 },
        attributes: Attributes::default(),
    }
}

fn set_time(directory: BorrowedFd<'_>, name: &[u8], time: TimeSpec) -> io::Result<()> {
    let flags = UtimensatFlags::NoFollowSymlink;
    Ok(utimensat(
        directory,
        name,
        &TimeSpec::UTIME_OMIT,
        &time,
        flags,
    )?)
}
