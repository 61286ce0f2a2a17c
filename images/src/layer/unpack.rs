//! Writes the entries of a layer to its staging directory, without knowing the layers below it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::rc::Rc;

use nix::errno::Errno;
use nix::fcntl::AtFlags;
use nix::sys::stat::{Mode, SFlag, fstatat, makedev, mkdirat, mknodat};
use nix::unistd::{linkat, symlinkat};

use super::archive::{Archive, Entry, Kind};
use super::attributes::{Attributes, is_directory, new_file};
use super::path::{self, NameKind};
use super::tree::{OpenError, Tree, is_at_or_below};
use super::{Limits, stream::Stream};
use crate::store::{StoreError, StoreResult};

/// Work that is left until the layers below are known.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    /// Directories that the archive has entries for, with their attributes.
    pub(super) directories: BTreeMap<Vec<u8>, Attributes>,
    /// Directories without an entry in the archive.
    pub(super) implicit: BTreeSet<Vec<u8>>,
    /// Paths to hide in the layers below.
    pub(super) whiteouts: BTreeSet<Vec<u8>>,
    /// Directories whose content in the layers below is hidden.
    pub(super) opaque: BTreeSet<Vec<u8>>,
    /// Hard links to files of the layers below: path and target.
    pub(super) links: BTreeMap<Vec<u8>, Vec<u8>>,
}

/// The result of writing a layer.
#[derive(Debug)]
pub(super) struct WrittenLayer {
    pub(super) sha256: [u8; 32],
    /// Bytes of the expanded archive.
    pub(super) expanded: u64,
    /// Bytes of its files.
    pub(super) size: u64,
    pub(super) entries: u64,
    pub(super) pending: Pending,
}

/// Writes all entries to `root`.
pub(super) fn write(
    stream: Stream<'_>,
    root: BorrowedFd<'_>,
    limits: &Limits,
) -> StoreResult<WrittenLayer> {
    let tree = Tree::new(root).map_err(|source| StoreError::Io {
        operation: "open",
        object: "staging directory".to_owned(),
        source,
    })?;
    let mut writer = Writer {
        archive: Archive::new(stream),
        tree,
        limits,
        pending: Pending::default(),
        size: 0,
        apparent: 0,
    };
    let mut entries = 0;
    while let Some(entry) = writer.archive.next()? {
        entries += 1;
        if entries > limits.entries {
            return Err(StoreError::Stream {
                reason: format!("it has more than {} entries", limits.entries),
            });
        }
        writer.write_entry(&entry)?;
    }
    writer.apply_all_directory_attributes()?;
    let Writer {
        archive,
        tree,
        mut pending,
        size,
        ..
    } = writer;
    let (sha256, expanded) = archive.finish()?;
    pending.implicit = tree.implicit;
    if !pending.directories.contains_key(&b""[..]) {
        pending.implicit.insert(Vec::new());
    }
    Ok(WrittenLayer {
        sha256,
        expanded,
        size,
        entries,
        pending,
    })
}

struct Writer<'s, 'l> {
    archive: Archive<'s>,
    tree: Tree,
    limits: &'l Limits,
    pending: Pending,
    size: u64,
    apparent: u64,
}

impl Writer<'_, '_> {
    fn write_entry(&mut self, entry: &Entry) -> StoreResult<()> {
        let clamped = path::clamp(&entry.name).path;
        self.check_limits(entry, &clamped)?;
        let Some((above, name)) = path::split(&clamped) else {
            return match entry.kind {
                Kind::Directory => {
                    self.pending
                        .directories
                        .insert(Vec::new(), entry.attributes.clone());
                    Ok(())
                }
                _ => Err(invalid_entry(entry, "the root must be a directory")),
            };
        };
        match reserved_parent(above) {
            NameKind::Normal => {}
            NameKind::AufsInternal => return Ok(()),
            _ => return Err(invalid_entry(entry, "a whiteout is not a directory")),
        }
        match path::name_kind(name) {
            NameKind::Normal => {}
            NameKind::Whiteout(hidden) => {
                self.pending.whiteouts.insert(path::join(above, hidden));
                return Ok(());
            }
            NameKind::Opaque => {
                self.pending.opaque.insert(above.to_vec());
                return Ok(());
            }
            NameKind::AufsInternal => return Ok(()),
            NameKind::Malformed => {
                return Err(invalid_entry(entry, "a whiteout that names no entry"));
            }
        }
        let (directory, above) = self.parent(entry, above)?;
        let full = path::join(&above, name);
        if !self.pending.links.is_empty() {
            self.pending.links.remove(&full);
        }
        match self.create(entry, &directory, name, &full) {
            Err(CreateError::Exists) => {
                if self
                    .tree
                    .remove(directory.as_fd(), name, &full)
                    .map_err(|error| failed(entry, error))?
                {
                    self.forget(&full);
                }
                self.create(entry, &directory, name, &full)
                    .map_err(|error| error.into_error(entry))
            }
            other => other.map_err(|error| error.into_error(entry)),
        }
    }

    fn check_limits(&mut self, entry: &Entry, clamped: &[u8]) -> StoreResult<()> {
        if clamped.contains(&0) {
            return Err(invalid_entry(entry, "its name holds a zero byte"));
        }
        let depth = clamped.iter().filter(|byte| **byte == b'/').count();
        if depth >= self.limits.depth {
            return Err(invalid_entry(
                entry,
                &format!("it is more than {} directories deep", self.limits.depth),
            ));
        }
        if entry.attributes.xattrs.len() > self.limits.xattrs {
            return Err(invalid_entry(
                entry,
                &format!(
                    "it has more than {} extended attributes",
                    self.limits.xattrs
                ),
            ));
        }
        if let Kind::File { size } | Kind::Sparse { size, .. } = entry.kind {
            self.apparent = self.apparent.saturating_add(size);
            if self.apparent > self.limits.expanded {
                return Err(invalid_entry(
                    entry,
                    &format!(
                        "the layer expands to more than {} bytes",
                        self.limits.expanded
                    ),
                ));
            }
        }
        Ok(())
    }

    /// Opens the parent directory of an entry, and creates missing directories. Symlinks of this
    /// layer are followed, but never out of it.
    fn parent(&mut self, entry: &Entry, above: &[u8]) -> StoreResult<(Rc<OwnedFd>, Vec<u8>)> {
        let error = match self.tree.directory(above, true) {
            Ok(fd) => return Ok((fd, above.to_vec())),
            Err(error) => error,
        };
        if !matches!(error, OpenError::Symlink) {
            return Err(open_error(entry, error));
        }
        let reached = match self.tree.follow(above) {
            Ok(Some(reached)) => reached,
            Ok(None) => {
                return Err(invalid_entry(entry, "it passes through a loop of symlinks"));
            }
            Err(error) => return Err(open_error(entry, error)),
        };
        match self.tree.directory(&reached, false) {
            Ok(fd) => Ok((fd, reached)),
            Err(OpenError::Absent) => Err(invalid_entry(
                entry,
                "it passes through a symlink whose target is not in the layer",
            )),
            Err(error) => Err(open_error(entry, error)),
        }
    }

    fn create(
        &mut self,
        entry: &Entry,
        directory: &OwnedFd,
        name: &[u8],
        full: &[u8],
    ) -> Result<(), CreateError> {
        let attributes = &entry.attributes;
        match &entry.kind {
            Kind::File { size } | Kind::Sparse { size, .. } => {
                let file = new_file(directory, name)?;
                self.archive.write_content(entry, &file)?;
                self.size += size;
                attributes.apply_to_file(file.as_fd())?;
            }
            Kind::Directory => {
                match mkdirat(directory, name, Mode::S_IRWXU) {
                    Err(Errno::EEXIST)
                        if is_directory(&fstatat(
                            directory,
                            name,
                            AtFlags::AT_SYMLINK_NOFOLLOW,
                        )?) => {}
                    other => other?,
                }
                self.tree.implicit.remove(full);
                self.pending
                    .directories
                    .insert(full.to_vec(), attributes.clone());
            }
            Kind::Symlink { target } => {
                if target.is_empty() {
                    return Err(CreateError::Store(invalid_entry(
                        entry,
                        "a symlink without a target",
                    )));
                }
                symlinkat(target.as_slice(), directory, name)?;
                attributes.apply_to_symlink(directory.as_fd(), name)?;
            }
            Kind::Hardlink { target } => self.link(entry, target, directory, name, full)?,
            Kind::Character { major: 0, minor: 0 } => {
                return Err(CreateError::Store(invalid_entry(
                    entry,
                    "a device 0:0 would hide files of lower layers: only whiteouts may do that",
                )));
            }
            // A user namespace can't create devices, and could not open them. Containers get their
            // own `/dev` anyway.
            Kind::Character { .. } | Kind::Block { .. } if sys::user_namespace::is_inside() => {}
            Kind::Character { major, minor } => create_node(
                directory,
                name,
                SFlag::S_IFCHR,
                (*major, *minor),
                attributes,
            )?,
            Kind::Block { major, minor } => create_node(
                directory,
                name,
                SFlag::S_IFBLK,
                (*major, *minor),
                attributes,
            )?,
            Kind::Fifo => create_node(directory, name, SFlag::S_IFIFO, (0, 0), attributes)?,
        }
        Ok(())
    }

    /// Creates a hard link to a file of this layer. If the layer does not have the target, the link
    /// is left for later.
    fn link(
        &mut self,
        entry: &Entry,
        target: &[u8],
        directory: &OwnedFd,
        name: &[u8],
        full: &[u8],
    ) -> Result<(), CreateError> {
        let clamped = path::clamp(target);
        let Some((above, target_name)) = path::split(&clamped.path).filter(|_| !clamped.escaped)
        else {
            return Err(CreateError::Store(invalid_entry(
                entry,
                "a hard link that leaves the layer",
            )));
        };
        let above = match self.tree.directory(above, false) {
            Err(OpenError::Symlink) => match self
                .tree
                .follow(above)
                .map_err(|error| open_error(entry, error))?
            {
                Some(reached) => reached,
                None => above.to_vec(),
            },
            _ => above.to_vec(),
        };
        let resolved = path::join(&above, target_name);
        if resolved == full {
            return match self
                .tree
                .stat(full)
                .map_err(|error| open_error(entry, error))?
            {
                Some(_) => Ok(()),
                None => Err(CreateError::Store(invalid_entry(
                    entry,
                    "a hard link to itself",
                ))),
            };
        }
        match self
            .tree
            .stat(&resolved)
            .map_err(|error| open_error(entry, error))?
        {
            Some(stat) if is_directory(&stat) => Err(CreateError::Store(invalid_entry(
                entry,
                "a hard link to a directory",
            ))),
            Some(_) => {
                let source = self
                    .tree
                    .directory(&above, false)
                    .map_err(|error| open_error(entry, error))?;
                linkat(&*source, target_name, directory, name, AtFlags::empty())?;
                Ok(())
            }
            None => {
                if self
                    .tree
                    .stat(full)
                    .map_err(|error| open_error(entry, error))?
                    .is_some()
                {
                    return Err(CreateError::Exists);
                }
                self.pending.links.insert(full.to_vec(), resolved);
                Ok(())
            }
        }
    }

    /// Forgets everything about a directory that was replaced by something else.
    fn forget(&mut self, path: &[u8]) {
        forget_keys(&mut self.pending.directories, path);
        forget_keys(&mut self.pending.links, path);
    }

    /// Sets the attributes of all directories, the deepest first. This is done last, because
    /// changes in a directory change its time.
    fn apply_all_directory_attributes(&mut self) -> StoreResult<()> {
        for (path, attributes) in self.pending.directories.iter().rev() {
            apply_directory_attributes(&mut self.tree, path, attributes)?;
        }
        Ok(())
    }
}

/// Sets the attributes of a directory.
pub(super) fn apply_directory_attributes(
    tree: &mut Tree,
    path: &[u8],
    attributes: &Attributes,
) -> StoreResult<()> {
    let (above, name) = path::split(path).unwrap_or((b"", b""));
    let result = match tree.directory(above, false) {
        Ok(above) => attributes.apply_to_directory(above.as_fd(), name),
        Err(OpenError::Io(error)) => Err(error),
        Err(_) => Err(io::ErrorKind::NotADirectory.into()),
    };
    result.map_err(|source| StoreError::Io {
        operation: "set attributes of",
        object: String::from_utf8_lossy(path).into_owned(),
        source,
    })
}

fn forget_keys<V>(map: &mut BTreeMap<Vec<u8>, V>, path: &[u8]) {
    let gone: Vec<Vec<u8>> = map
        .range(path.to_vec()..)
        .map(|(key, _)| key)
        .take_while(|key| key.starts_with(path))
        .filter(|key| is_at_or_below(key, path))
        .cloned()
        .collect();
    for key in gone {
        map.remove(&key);
    }
}

/// Checks the parent directories of an entry: one with a reserved name, like `.wh.x`, can't contain
/// anything.
fn reserved_parent(above: &[u8]) -> NameKind<'_> {
    above
        .split(|byte| *byte == b'/')
        .map(path::name_kind)
        .find(|name_kind| *name_kind != NameKind::Normal)
        .unwrap_or(NameKind::Normal)
}

fn create_node(
    directory: &OwnedFd,
    name: &[u8],
    kind: SFlag,
    (major, minor): (u32, u32),
    attributes: &Attributes,
) -> Result<(), CreateError> {
    mknodat(
        directory,
        name,
        kind,
        Mode::S_IRUSR | Mode::S_IWUSR,
        makedev(major.into(), minor.into()),
    )?;
    attributes.apply_to_node(directory.as_fd(), name)?;
    Ok(())
}

/// Why an entry could not be created.
enum CreateError {
    /// Another entry has the same name.
    Exists,
    Io(io::Error),
    Store(StoreError),
}

impl CreateError {
    fn into_error(self, entry: &Entry) -> StoreError {
        match self {
            CreateError::Exists => failed(entry, io::ErrorKind::AlreadyExists.into()),
            CreateError::Io(error) => failed(entry, error),
            CreateError::Store(error) => error,
        }
    }
}

impl From<Errno> for CreateError {
    fn from(error: Errno) -> CreateError {
        match error {
            Errno::EEXIST => CreateError::Exists,
            other => CreateError::Io(other.into()),
        }
    }
}

impl From<io::Error> for CreateError {
    fn from(error: io::Error) -> CreateError {
        CreateError::Io(error)
    }
}

impl From<StoreError> for CreateError {
    fn from(error: StoreError) -> CreateError {
        CreateError::Store(error)
    }
}

fn invalid_entry(entry: &Entry, reason: &str) -> StoreError {
    StoreError::Entry {
        entry: String::from_utf8_lossy(&entry.name).into_owned(),
        reason: reason.to_owned(),
    }
}

fn open_error(entry: &Entry, error: OpenError) -> StoreError {
    match error {
        OpenError::Symlink => invalid_entry(entry, "it passes through a symlink"),
        OpenError::NotDirectory => {
            invalid_entry(entry, "it passes through something that is not a directory")
        }
        OpenError::Absent => invalid_entry(entry, "its directory is gone"),
        OpenError::Io(error) => failed(entry, error),
    }
}

fn failed(entry: &Entry, error: io::Error) -> StoreError {
    match error.raw_os_error() {
        Some(libc::ENAMETOOLONG) => invalid_entry(entry, "a part of its name is too long"),
        Some(libc::EMLINK) => invalid_entry(entry, "too many hard links"),
        _ => StoreError::Io {
            operation: "unpack",
            object: String::from_utf8_lossy(&entry.name).into_owned(),
            source: error,
        },
    }
}
