//! Applies changes to a copy. They may come from another host, so none can reach outside of it.

use std::ffi::{CStr, CString, OsStr};
use std::fs::{File, Permissions};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, fchown, lchown};
use std::path::Path;

use rustix::fs::{
    self, AtFlags, FallocateFlags, FileType, IFlags, Mode, OFlags, SeekFrom, Timespec, Timestamps,
};
use rustix::io::Errno;
use sys::files::beneath;
use sys::tree::remove_at;

use crate::blocks::BLOCK;
use crate::change::{Attributes, Change, MAX_DEPTH, Sink, Special, invalid};
use crate::index::unnamed_file;
use crate::source::{is_portable, pin, reopen};

/// Up to this many files are synced one by one. For more, their file system is synced.
const MAX_UNSYNCED: usize = 128;

/// How many bytes are written between two looks at the free space.
const ROOM_INTERVAL: usize = 1 << 20;

/// Fails if `bytes` more would leave the disk of a file with less than 5 % or 1 GiB, whichever is
/// smaller. A copy must not take the room that a database on the same disk needs.
///
/// # Errors
/// [`io::ErrorKind::StorageFull`].
pub fn check_room(file: &File, bytes: u64) -> io::Result<()> {
    let disk = fs::fstatvfs(file)?;
    let is_short =
        disk.f_bavail * disk.f_frsize < (disk.f_blocks * disk.f_frsize / 20).min(1 << 30) + bytes;
    if is_short || disk.f_favail < disk.f_files / 100 {
        Err(io::Error::new(
            io::ErrorKind::StorageFull,
            "the disk is too full for this copy",
        ))
    } else {
        Ok(())
    }
}

/// Applies one update to a directory that nothing else changes.
#[derive(Debug)]
pub struct Writer {
    top: File,
    entered: Vec<File>,
    file: Option<File>,
    /// `None` if the whole file system has to be synced.
    unsynced: Option<Vec<File>>,
    /// The bytes until the next [`check_room`]; `None` if the disk may be filled.
    allowance: Option<usize>,
    /// The device whose files can be reflinked.
    reflinks_from: Option<u64>,
}

impl Writer {
    /// Begins an update of this directory.
    pub fn new(copy: &Path) -> io::Result<Writer> {
        Ok(Writer {
            top: File::open(copy)?,
            entered: Vec::new(),
            file: None,
            unsynced: Some(Vec::new()),
            allowance: Some(0),
            reflinks_from: None,
        })
    }

    /// Skips [`check_room`], for an update that can't be given up any more.
    #[must_use]
    pub fn using_all_room(self) -> Writer {
        Writer {
            allowance: None,
            ..self
        }
    }

    /// Uses reflinks if they work from that directory.
    pub(crate) fn reflinking(self, source: &Path) -> Writer {
        let probe = || {
            let from = unnamed_file(source).ok()?;
            let to = unnamed_file(&beneath(&self.top, "")).ok()?;
            fs::ioctl_ficlone(&to, &from).ok()?;
            is_copied_on_write(&to).then_some(from.metadata().ok()?.dev())
        };
        Writer {
            reflinks_from: probe(),
            ..self
        }
    }

    /// Makes the changes survive a power cut.
    pub fn sync(self) -> io::Result<()> {
        match self.unsynced {
            Some(files) => files.iter().try_for_each(File::sync_all),
            None => Ok(fs::syncfs(&self.top)?),
        }
    }

    pub(crate) fn directory(&self) -> &File {
        self.entered.last().unwrap_or(&self.top)
    }

    /// Returns the file that [`Change::Open`] has opened, or an error if it was closed again.
    pub fn file(&self) -> io::Result<&File> {
        self.file.as_ref().ok_or_else(|| invalid("no file is open"))
    }

    fn take_room(&mut self, bytes: usize) -> io::Result<()> {
        if let Some(allowance) = &mut self.allowance {
            *allowance = match allowance.checked_sub(bytes) {
                Some(left) => left,
                None => {
                    check_room(&self.top, bytes.max(ROOM_INTERVAL) as u64)?;
                    ROOM_INTERVAL
                }
            };
        }
        Ok(())
    }

    fn enter(&mut self, name: &CStr) -> io::Result<()> {
        if self.entered.len() >= MAX_DEPTH {
            return Err(invalid("directories are nested too deeply"));
        }
        match fs::mkdirat(self.directory(), plain(name)?, Mode::RWXU) {
            Err(Errno::EXIST) => {}
            made => made?,
        }
        self.entered.push(open_directory(self.directory(), name)?);
        Ok(())
    }

    fn open(&mut self, name: &CStr, length: u64) -> io::Result<()> {
        match fs::statat(self.directory(), plain(name)?, AtFlags::SYMLINK_NOFOLLOW) {
            Ok(status) if FileType::from_raw_mode(status.st_mode).is_file() => {}
            Ok(_) => return Err(invalid("only regular files can be written to")),
            Err(Errno::NOENT) => {}
            Err(errno) => return Err(errno.into()),
        }
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let file = File::from(fs::openat(
            self.directory(),
            name,
            flags,
            Mode::RUSR | Mode::WUSR,
        )?);
        self.file.insert(file).set_len(length)
    }

    /// Opens a file that another copy may share, without changing that copy.
    fn open_shared(&mut self, name: &CStr, length: u64) -> io::Result<()> {
        let pinned = pin(self.directory(), plain(name)?)?.ok_or(Errno::NOENT)?;
        let status = pinned.metadata()?;
        if !status.is_file() || status.nlink() == 1 {
            return self.open(name, length);
        }

        let shared = reopen(&pinned)?;
        fs::unlinkat(self.directory(), name, AtFlags::empty())?;
        self.open(name, length)?;
        self.fill_from(&shared, length.min(status.len()))
    }

    /// Copies the first `length` bytes of a file into the open one, and keeps its holes.
    fn fill_from(&mut self, original: &File, length: u64) -> io::Result<()> {
        let mut next = 0;
        while next < length {
            let mut from = match fs::seek(original, SeekFrom::Data(next)) {
                Err(Errno::NXIO) => break,
                found => found?,
            };
            next = fs::seek(original, SeekFrom::Hole(from))?;

            while from < next.min(length) {
                let part = (next.min(length) - from).min(ROOM_INTERVAL as u64) as usize;
                self.take_room(part)?;
                let mut to = from;
                let copy = self.file()?;
                if fs::copy_file_range(original, Some(&mut from), copy, Some(&mut to), part)? == 0 {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
            }
        }
        Ok(())
    }

    fn create(
        &mut self,
        name: &CStr,
        special: &Special,
        attributes: &Attributes,
    ) -> io::Result<()> {
        self.unsynced = None;
        let directory = self.directory();
        remove_at(directory.as_fd(), plain(name)?.to_bytes())?;
        let node = |kind, device| fs::mknodat(directory, name, kind, Mode::empty(), device);
        match special {
            Special::HardLink(path) => return self.link(path, name),
            Special::Symlink(target) => fs::symlinkat(target, directory, name)?,
            Special::Fifo => node(FileType::Fifo, 0)?,
            Special::CharacterDevice(number) => node(FileType::CharacterDevice, *number)?,
            Special::BlockDevice(number) => node(FileType::BlockDevice, *number)?,
        }
        let path = beneath(directory, OsStr::from_bytes(name.to_bytes()));
        lchown(&path, Some(attributes.uid), Some(attributes.gid))?;
        replace_extended(
            &sys::attributes::all(&path)?,
            attributes,
            |name, value| match value {
                Some(value) => sys::attributes::set(&path, name, value),
                None => Ok(fs::lremovexattr(&path, name)?),
            },
        )?;
        if !matches!(special, Special::Symlink(_)) {
            std::fs::set_permissions(&path, Permissions::from_mode(attributes.mode))?;
        }
        Ok(fs::utimensat(
            directory,
            name,
            &times(attributes),
            AtFlags::SYMLINK_NOFOLLOW,
        )?)
    }

    fn link(&self, path: &[CString], name: &CStr) -> io::Result<()> {
        let (first, above) = path
            .split_last()
            .ok_or_else(|| invalid("a link has no target"))?;
        let parent = above
            .iter()
            .try_fold(self.top.try_clone()?, |at, name| open_directory(&at, name))?;
        Ok(fs::linkat(
            parent,
            plain(first)?,
            self.directory(),
            name,
            AtFlags::empty(),
        )?)
    }

    /// The owner comes first, because changing it clears capabilities and the setuid bit.
    fn finish(&mut self, file: File, attributes: &Attributes) -> io::Result<()> {
        fchown(&file, Some(attributes.uid), Some(attributes.gid))?;
        replace_extended(
            &sys::attributes::all_of(&file)?,
            attributes,
            |name, value| match value {
                Some(value) => sys::attributes::set_on(&file, name, value),
                None => Ok(fs::fremovexattr(&file, name)?),
            },
        )?;
        file.set_permissions(Permissions::from_mode(attributes.mode))?;
        fs::futimens(&file, &times(attributes))?;
        match &mut self.unsynced {
            Some(files) if files.len() < MAX_UNSYNCED => files.push(file),
            _ => self.unsynced = None,
        }
        Ok(())
    }
}

impl Sink for Writer {
    fn apply(&mut self, change: &Change<'_>) -> io::Result<()> {
        self.take_room(match change {
            Change::Write(_, bytes) => bytes.len(),
            Change::Enter(_) | Change::Open(..) | Change::OpenShared(..) | Change::Create(..) => {
                BLOCK
            }
            Change::Leave(_) | Change::Remove(_) | Change::Zero(..) | Change::Close(_) => 0,
        })?;
        match change {
            Change::Enter(name) => self.enter(name),
            Change::Leave(attributes) => {
                let directory = self
                    .entered
                    .pop()
                    .map_or_else(|| self.top.try_clone(), Ok)?;
                self.finish(directory, attributes)
            }
            Change::Remove(name) => remove_at(self.directory().as_fd(), plain(name)?.to_bytes()),
            Change::Create(name, special, attributes) => self.create(name, special, attributes),
            Change::Open(name, length) => self.open(name, *length),
            Change::OpenShared(name, length) => self.open_shared(name, *length),
            Change::Write(offset, bytes) => self.file()?.write_all_at(bytes, *offset),
            Change::Zero(offset, length) => {
                let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
                Ok(fs::fallocate(self.file()?, hole, *offset, *length)?)
            }
            Change::Close(attributes) => {
                let file = self.file.take().ok_or_else(|| invalid("no file is open"))?;
                self.finish(file, attributes)
            }
        }
    }

    fn can_reflink(&self, original: &File) -> bool {
        let is_there = |device| {
            original
                .metadata()
                .is_ok_and(|status| status.dev() == device)
        };
        self.reflinks_from.is_some_and(is_there) && is_copied_on_write(original)
    }

    fn reflink_in_parts(&mut self, original: &File) -> io::Result<()> {
        const PART: usize = 8 << 20;
        let copy = self.file()?;
        for start in (0..copy.metadata()?.len()).step_by(PART) {
            let mut from = start;
            let mut to = start;
            fs::copy_file_range(original, Some(&mut from), copy, Some(&mut to), PART)?;
        }
        Ok(())
    }

    fn reflink(&mut self, original: &File) -> io::Result<()> {
        Ok(fs::ioctl_ficlone(self.file()?, original)?)
    }
}

/// btrfs shares no blocks between a file with `chattr +C` and one without.
fn is_copied_on_write(file: &File) -> bool {
    fs::ioctl_getflags(file).is_ok_and(|flags| !flags.contains(IFlags::NOCOW))
}

/// Refuses a name that could lead out of its directory.
fn plain(name: &CStr) -> io::Result<&CStr> {
    if matches!(name.to_bytes(), b"" | b"." | b"..") || name.to_bytes().contains(&b'/') {
        Err(invalid("a file has an invalid name"))
    } else {
        Ok(name)
    }
}

pub(crate) fn open_directory(parent: &File, name: &CStr) -> io::Result<File> {
    let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(fs::openat(parent, plain(name)?, flags, Mode::empty())?.into())
}

/// Calls `set` for each difference, with `None` for a removal. Even a new file can have attributes
/// to remove: it inherits the default ACL of its directory.
fn replace_extended(
    present: &[(CString, Vec<u8>)],
    wanted: &Attributes,
    set: impl Fn(&CStr, Option<&[u8]>) -> io::Result<()>,
) -> io::Result<()> {
    let surplus = present
        .iter()
        .filter(|attribute| !wanted.extended.contains(attribute))
        .map(|(name, _)| (name, None));
    let missing = wanted
        .extended
        .iter()
        .filter(|attribute| !present.contains(attribute));
    let changes = surplus.chain(missing.map(|(name, value)| (name, Some(value.as_slice()))));
    changes
        .filter(|(name, _)| is_portable(name))
        .try_for_each(|(name, value)| set(name, value))
}

fn times(attributes: &Attributes) -> Timestamps {
    let (tv_sec, tv_nsec) = attributes.modified;
    let time = Timespec { tv_sec, tv_nsec };
    Timestamps {
        last_access: time,
        last_modification: time,
    }
}
