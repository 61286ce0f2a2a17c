//! Copies trees and archives into a directory that is in use, and that untrusted processes may
//! change meanwhile.
//!
//! The kernel resolves each parent directory inside a root ([`Root`]).
//! Everything else uses one name and the descriptor of that directory, and follows no symlink. So
//! neither the entries nor a concurrent change can lead out of the root.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::rc::Rc;

use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, openat, renameat};
use nix::sys::stat::{Mode, SFlag, fstat, fstatat, makedev, mkdirat, mknodat};
use nix::unistd::{UnlinkatFlags, linkat, symlinkat, syncfs, unlinkat};
use sys::files::copy_content;
use sys::mount::refuse_mount_point;
use sys::root::{Links, Root};

use super::archive::{Archive, Entry, Kind};
use super::attributes::{Attributes, IdShift, is_directory, new_file};
use super::walk::{HardLinks, Next, failed, walk};
use super::{path, stream};
use crate::store::{StoreResult, unique_name};

/// The owner of the copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// The owner and group of the originals.
    Original,
    /// This user and group.
    Fixed(u32, u32),
    /// Whoever runs this process. The copies lose setuid bits and capabilities, as with cp(1).
    Caller,
}

/// Creates files below a directory. Directories are merged with existing ones, and other files are
/// replaced in one step. A directory never replaces a file, nor a file a directory.
#[derive(Debug)]
pub struct Extractor<'a> {
    root: BorrowedFd<'a>,
    /// The path of the destination in `root`.
    destination: Vec<u8>,
    owner: Owner,
    shift: Option<IdShift>,
    refuses_devices: bool,
    /// The directory of the last entry, with its path below the destination.
    last_parent: Option<(Vec<u8>, Rc<OwnedFd>)>,
    /// Their attributes are set last, because new entries change their times.
    directories: Vec<(Vec<u8>, Attributes)>,
    /// A directory of each file system that was written to, if they are to be synced.
    unsynced: Option<BTreeMap<libc::dev_t, OwnedFd>>,
}

/// Writes the content of a regular file.
type Fill<'f> = &'f mut dyn FnMut(&File) -> StoreResult<()>;

impl<'a> Extractor<'a> {
    /// Extracts to the existing directory `destination`. That path and all symlinks are resolved as
    /// if `root` were the root directory.
    pub fn new(root: BorrowedFd<'a>, destination: &Path, owner: Owner) -> Extractor<'a> {
        Extractor {
            root,
            destination: destination.as_os_str().as_bytes().to_vec(),
            owner,
            shift: None,
            refuses_devices: false,
            last_parent: None,
            directories: Vec::new(),
            unsynced: None,
        }
    }

    /// Moves the owners of the copies to another range of IDs.
    #[must_use]
    pub fn with_shift(self, shift: Option<IdShift>) -> Extractor<'a> {
        Extractor { shift, ..self }
    }

    /// Fails at a device. Among the files of a host, one could give any user access to a disk.
    #[must_use]
    pub fn without_devices(self) -> Extractor<'a> {
        Extractor {
            refuses_devices: true,
            ..self
        }
    }

    /// Syncs the copies to the disk at the end, so that they survive a power failure.
    #[must_use]
    pub fn durable(self) -> Extractor<'a> {
        Extractor {
            unsynced: Some(BTreeMap::new()),
            ..self
        }
    }

    /// Copies `name` in `directory` and everything below it, as `new_name`. With the new name `.`,
    /// the content of a directory is copied to the destination itself, whose attributes stay.
    /// Symlinks are not followed. Returns the bytes of all files.
    ///
    /// # Errors
    /// A directory and a file with the same name, or I/O errors. Files that were copied before
    /// stay.
    pub fn copy(
        mut self,
        directory: BorrowedFd<'_>,
        name: &OsStr,
        new_name: &OsStr,
    ) -> StoreResult<u64> {
        let mut links = HardLinks::default();
        let mut total = 0;
        walk(
            directory,
            name.as_bytes(),
            new_name.as_bytes(),
            &mut |found| {
                if let Some(entry) = found.entry(&mut links)? {
                    self.add(&entry, &mut |file| {
                        let size = found.stat.st_size as u64;
                        let copied = found
                            .content()
                            .and_then(|content| copy_content(&content, file, size));
                        total += copied.map_err(failed("copy", found.path))?;
                        Ok(())
                    })?;
                }
                Ok(Next::Enter)
            },
        )?;
        self.finish()?;
        Ok(total)
    }

    /// Copies the content of `directory` to the destination, which also gets its mode, owner and
    /// time.
    ///
    /// # Errors
    /// As [`copy`](Self::copy).
    pub fn mirror(mut self, directory: BorrowedFd<'_>) -> StoreResult<()> {
        let here = OsStr::new(".");
        walk(directory, b".", b"", &mut |found| {
            let attributes = self.attributes(&found.attributes()?);
            self.directories.push((Vec::new(), attributes));
            Ok(Next::Skip)
        })?;
        self.copy(directory, here, here).map(drop)
    }

    /// Extracts a tar archive, which may be compressed with gzip or zstd. Returns the bytes of the
    /// expanded archive.
    ///
    /// # Errors
    /// A damaged archive, a directory and a file with the same name, or I/O errors. Files that were
    /// extracted before stay.
    pub fn extract(mut self, reader: impl Read + Send) -> StoreResult<u64> {
        let extracted = stream::expand(reader, u64::MAX, &mut |_| {}, |stream| {
            let mut archive = Archive::new(stream);
            while let Some(entry) = archive.next()? {
                self.add(&entry, &mut |file| archive.write_content(&entry, file))?;
            }
            self.finish()?;
            archive.finish().map(|(_, expanded)| expanded)
        });
        extracted.map_err(failed("start a thread for", b"extracting"))?
    }

    fn add(&mut self, entry: &Entry, fill: Fill<'_>) -> StoreResult<()> {
        let path = path::clamp(&entry.name).path;
        let Some((above, name)) = path::split(&path) else {
            return Ok(());
        };
        let parent = self.parent(above).map_err(failed("create", &path))?;
        let attributes = self.attributes(&entry.attributes);
        let existing = match fstatat(&*parent, name, AtFlags::AT_SYMLINK_NOFOLLOW) {
            Ok(stat) => Some(is_directory(&stat)),
            Err(Errno::ENOENT) => None,
            Err(error) => return Err(failed("create", &path)(error)),
        };
        // Docker Compose looks for Docker's words, and then copies a directory in another way.
        let conflict = |what| Err(failed("overwrite", &path)(io::Error::other(what)));
        match (existing, &entry.kind) {
            (Some(false), Kind::Directory) => {
                conflict("cannot overwrite non-directory with directory")
            }
            (_, Kind::Directory) => {
                if existing.is_none() {
                    mkdirat(&*parent, name, Mode::S_IRWXU).map_err(failed("create", &path))?;
                }
                self.directories.push((path, attributes));
                Ok(())
            }
            (Some(true), _) => conflict("cannot overwrite directory with non-directory"),
            (None, _) => self.create(entry, &attributes, &parent, name, fill),
            (Some(false), _) => {
                refuse_mount_point(&*parent, OsStr::from_bytes(name))
                    .map_err(failed("overwrite", &path))?;
                let draft = format!(".copy-{}", unique_name()).into_bytes();
                self.create(entry, &attributes, &parent, &draft, fill)?;
                let renamed = renameat(&*parent, &draft[..], &*parent, name);
                // It is also left if both names were links to one file.
                let _ = unlinkat(&*parent, &draft[..], UnlinkatFlags::NoRemoveDir);
                renamed.map_err(failed("overwrite", &path))
            }
        }
    }

    /// Creates anything but a directory. A file that can't be completed is removed.
    fn create(
        &self,
        entry: &Entry,
        attributes: &Attributes,
        parent: &OwnedFd,
        name: &[u8],
        fill: Fill<'_>,
    ) -> StoreResult<()> {
        let node = |kind, major: u32, minor: u32| -> io::Result<()> {
            let device = makedev(major.into(), minor.into());
            mknodat(parent, name, kind, Mode::empty(), device)?;
            self.finish_node(parent, name, kind, attributes)
        };
        let created = match &entry.kind {
            Kind::File { .. } | Kind::Sparse { .. } => {
                let file = new_file(parent, name).map_err(failed("create", &entry.name))?;
                if let Err(error) = fill(&file) {
                    let _ = unlinkat(parent, name, UnlinkatFlags::NoRemoveDir);
                    return Err(error);
                }
                attributes.apply_to_open(file.as_fd(), self.owner != Owner::Caller)
            }
            Kind::Symlink { target } => symlinkat(&target[..], parent, name)
                .map_err(io::Error::from)
                .and_then(|()| self.finish_node(parent, name, SFlag::S_IFLNK, attributes)),
            Kind::Hardlink { target } => self.link(target, parent, name),
            Kind::Character { .. } | Kind::Block { .. } if self.refuses_devices => {
                Err(sys::root::device_refused())
            }
            Kind::Character { major, minor } => node(SFlag::S_IFCHR, *major, *minor),
            Kind::Block { major, minor } => node(SFlag::S_IFBLK, *major, *minor),
            Kind::Fifo => node(SFlag::S_IFIFO, 0, 0),
            Kind::Directory => Err(io::ErrorKind::IsADirectory.into()),
        };
        created.map_err(failed("create", &entry.name))
    }

    fn link(&self, target: &[u8], parent: &OwnedFd, name: &[u8]) -> io::Result<()> {
        let target = path::clamp(target).path;
        let (above, target_name) = path::split(&target).ok_or(Errno::EISDIR)?;
        let source = self.open(above, OFlag::O_PATH)?;
        Ok(linkat(source, target_name, parent, name, AtFlags::empty())?)
    }

    /// Sets the attributes of a new symlink, device or FIFO.
    fn finish_node(
        &self,
        parent: &OwnedFd,
        name: &[u8],
        kind: SFlag,
        attributes: &Attributes,
    ) -> io::Result<()> {
        if self.owner != Owner::Caller {
            attributes.chown_at(parent.as_fd(), name)?;
        }
        if kind != SFlag::S_IFLNK {
            // By descriptor, because chmod(2) would follow a symlink that has taken its place.
            let flags = OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
            let node = openat(parent, name, flags, Mode::empty())?;
            if fstat(&node)?.st_mode & libc::S_IFMT != kind.bits() {
                return Err(io::Error::other("another process has replaced it"));
            }
            let path = format!("/proc/self/fd/{}", node.as_raw_fd());
            fs::set_permissions(path, Permissions::from_mode(attributes.mode))?;
        }
        attributes.finish_at(parent.as_fd(), name, false)
    }

    /// Sets the attributes of all directories, the deepest first.
    fn finish(&self) -> StoreResult<()> {
        for (path, attributes) in self.directories.iter().rev() {
            self.open(path, OFlag::O_RDONLY | OFlag::O_NOFOLLOW)
                .map_err(io::Error::from)
                .and_then(|directory| {
                    attributes.apply_to_open(directory.as_fd(), self.owner != Owner::Caller)
                })
                .map_err(failed("set attributes of", path))?;
        }
        for directory in self.unsynced.iter().flat_map(BTreeMap::values) {
            syncfs(directory).map_err(failed("sync", &self.destination))?;
        }
        Ok(())
    }

    fn attributes(&self, original: &Attributes) -> Attributes {
        let mut attributes = original.portable();
        match self.owner {
            Owner::Original => {}
            Owner::Fixed(uid, gid) => (attributes.uid, attributes.gid) = (uid, gid),
            Owner::Caller => {
                attributes.mode &= !(libc::S_ISUID | libc::S_ISGID);
                let xattrs = &mut attributes.xattrs;
                xattrs.retain(|(name, _)| name.to_bytes().starts_with(b"user."));
            }
        }
        if let Some(shift) = self.shift {
            shift.apply(&mut attributes);
        }
        attributes
    }

    /// Opens the directory of an entry. Directories that an archive has no entry for are created.
    fn parent(&mut self, path: &[u8]) -> nix::Result<Rc<OwnedFd>> {
        if let Some((last, directory)) = &self.last_parent
            && last == path
        {
            return Ok(Rc::clone(directory));
        }
        let directory = match self.open(path, OFlag::O_PATH) {
            Err(Errno::ENOENT) => {
                let (above, name) = path::split(path).ok_or(Errno::ENOENT)?;
                mkdirat(&*self.parent(above)?, name, Mode::from_bits_truncate(0o755))?;
                self.open(path, OFlag::O_PATH)?
            }
            other => other?,
        };
        if let Some(unsynced) = &mut self.unsynced {
            let flags = OFlag::O_RDONLY | OFlag::O_CLOEXEC;
            let readable = openat(&directory, ".", flags, Mode::empty())?;
            unsynced
                .entry(fstat(&directory)?.st_dev)
                .or_insert(readable);
        }
        let directory = Rc::new(directory);
        self.last_parent = Some((path.to_vec(), Rc::clone(&directory)));
        Ok(directory)
    }

    /// Opens a directory below the destination.
    fn open(&self, path: &[u8], flags: OFlag) -> nix::Result<OwnedFd> {
        let path = [b"/", &self.destination[..], b"/", path].concat();
        let root = Root::new(self.root, Links::AsInContainer);
        root.open(
            OsStr::from_bytes(&path).as_ref(),
            flags | OFlag::O_DIRECTORY,
        )
    }
}
