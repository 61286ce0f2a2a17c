//! Reads and sets the attributes of files: mode, owner, time, and extended attributes.

use std::ffi::{CStr, CString, OsStr};
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::sync::OnceLock;

use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, openat};
use nix::sys::stat::{
    FchmodatFlags, FileStat, Mode, UtimensatFlags, fchmod, fchmodat, futimens, utimensat,
};
use nix::sys::time::TimeSpec;
use nix::unistd::{Gid, Uid, fchown, fchownat};
use sys::attributes as xattr;
use sys::files::beneath;
use sys::user_namespace;

/// The largest user or group ID. Some tools treat larger ones as negative numbers.
pub(crate) const MAX_ID: u32 = i32::MAX as u32;

/// Mode (the lower twelve bits), owner, modification time, extended attributes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Attributes {
    pub(crate) mode: u32,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    /// The time of the last modification, in seconds and nanoseconds.
    pub(crate) mtime: (i64, u32),
    pub(crate) xattrs: Vec<(CString, Vec<u8>)>,
}

/// Moves owners from one range of IDs to another, as between a user namespace and the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IdShift {
    /// The first user ID and group ID of the originals.
    pub from: (u32, u32),
    /// The first user ID and group ID of the copies.
    pub to: (u32, u32),
    /// The length of both ranges. Owners outside the first one become `nobody` of the second.
    pub count: u32,
}

impl IdShift {
    pub(super) fn apply(self, attributes: &mut Attributes) {
        const NOBODY: u32 = 65_534;
        let shift = |id: u32, from: u32, to: u32| {
            let offset = id.checked_sub(from).filter(|offset| *offset < self.count);
            to + offset.unwrap_or(NOBODY)
        };
        attributes.uid = shift(attributes.uid, self.from.0, self.to.0);
        attributes.gid = shift(attributes.gid, self.from.1, self.to.1);
    }
}

impl Attributes {
    /// Attributes of directories that no layer has an entry for. They belong to the current user,
    /// which is root.
    pub(crate) fn of_unknown_directory() -> Attributes {
        let (uid, gid) = own_ids();
        Attributes {
            mode: 0o755,
            uid,
            gid,
            ..Attributes::default()
        }
    }

    /// Reads the attributes of `name` in `directory`, without those of overlayfs itself.
    pub(crate) fn read(
        directory: BorrowedFd<'_>,
        name: &[u8],
        stat: &FileStat,
    ) -> io::Result<Attributes> {
        let xattrs = xattr::all(&beneath(directory, OsStr::from_bytes(name)))?;
        Ok(Attributes::new(stat, xattrs))
    }

    /// Returns the attributes of a file with this status and these extended attributes, without
    /// those of overlayfs.
    pub(super) fn new(stat: &FileStat, mut xattrs: Vec<(CString, Vec<u8>)>) -> Attributes {
        xattrs.retain(|(name, _)| !belongs_to_overlay(name));
        Attributes {
            mode: stat.st_mode & 0o7777,
            uid: stat.st_uid,
            gid: stat.st_gid,
            mtime: (stat.st_mtime, stat.st_mtime_nsec as u32),
            xattrs,
        }
    }

    /// Whether both have the same mode, owner and extended attributes.
    pub(crate) fn same_access(&self, other: &Attributes) -> bool {
        (self.mode, self.uid, self.gid) == (other.mode, other.uid, other.gid)
            && self.portable_xattrs().eq(other.portable_xattrs())
    }

    /// A copy without the extended attributes that belong to this host.
    pub(crate) fn portable(&self) -> Attributes {
        let xattrs = self.portable_xattrs();
        Attributes {
            xattrs: xattrs
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
            ..*self
        }
    }

    /// The extended attributes without the SELinux label, which each host chooses itself.
    pub(crate) fn portable_xattrs(&self) -> impl Iterator<Item = (&CStr, &[u8])> {
        self.kept_xattrs()
            .filter(|(name, _)| *name != c"security.selinux")
    }

    /// Sets the attributes of a file that this process has just created.
    pub(crate) fn apply_to_file(&self, file: BorrowedFd<'_>) -> io::Result<()> {
        self.apply_to_open(file, !self.is_own())
    }

    /// Sets the attributes of an open file or directory. The owner is set first, because that
    /// removes setuid bits and capabilities.
    pub(crate) fn apply_to_open(&self, file: BorrowedFd<'_>, set_owner: bool) -> io::Result<()> {
        if set_owner {
            fchown(
                file,
                Some(Uid::from_raw(self.uid)),
                Some(Gid::from_raw(self.gid)),
            )
            .map_err(|errno| self.owner_refused(errno))?;
        }
        fchmod(file, Mode::from_bits_truncate(self.mode))?;
        for (name, value) in self.kept_xattrs() {
            ignore_unsupported(xattr::set_on(file, name, value), name, true)?;
        }
        futimens(file, &unchanged_time(), &self.time())?;
        Ok(())
    }

    /// Sets the attributes of the directory `name` in `directory`.
    pub(crate) fn apply_to_directory(
        &self,
        directory: BorrowedFd<'_>,
        name: &[u8],
    ) -> io::Result<()> {
        let path = if name.is_empty() { &b"."[..] } else { name };
        self.chown_at(directory, path)?;
        fchmodat(
            directory,
            path,
            Mode::from_bits_truncate(self.mode),
            FchmodatFlags::FollowSymlink,
        )?;
        self.finish_at(directory, path, true)
    }

    /// Sets the attributes of a new device or FIFO.
    pub(crate) fn apply_to_node(&self, directory: BorrowedFd<'_>, name: &[u8]) -> io::Result<()> {
        self.chown_at(directory, name)?;
        // This can't be a symlink: this process has just created it, in a directory that no other
        // process writes to.
        fchmodat(
            directory,
            name,
            Mode::from_bits_truncate(self.mode),
            FchmodatFlags::FollowSymlink,
        )?;
        self.finish_at(directory, name, false)
    }

    /// Sets the attributes of a symlink, which has no mode.
    pub(crate) fn apply_to_symlink(
        &self,
        directory: BorrowedFd<'_>,
        name: &[u8],
    ) -> io::Result<()> {
        if !self.is_own() {
            self.chown_at(directory, name)?;
        }
        self.finish_at(directory, name, false)
    }

    /// Sets the owner of `name` in `directory`. A symlink is not followed.
    pub(crate) fn chown_at(&self, directory: BorrowedFd<'_>, name: &[u8]) -> io::Result<()> {
        fchownat(
            directory,
            name,
            Some(Uid::from_raw(self.uid)),
            Some(Gid::from_raw(self.gid)),
            AtFlags::AT_SYMLINK_NOFOLLOW,
        )
        .map_err(|errno| self.owner_refused(errno))
    }

    /// Explains the error for an owner that the user namespace does not have.
    fn owner_refused(&self, errno: Errno) -> io::Error {
        match errno {
            Errno::EINVAL if user_namespace::is_inside() => io::Error::other(format!(
                "its owner {}:{} is beyond your subordinate IDs; ask root for larger ranges in /etc/subuid and /etc/subgid",
                self.uid, self.gid
            )),
            _ => errno.into(),
        }
    }

    /// Sets the extended attributes and the time of `name` in `directory`. A symlink is not
    /// followed.
    pub(crate) fn finish_at(
        &self,
        directory: BorrowedFd<'_>,
        name: &[u8],
        user_xattrs: bool,
    ) -> io::Result<()> {
        if self.kept_xattrs().next().is_some() {
            let path = beneath(directory, OsStr::from_bytes(name));
            for (key, value) in self.kept_xattrs() {
                ignore_unsupported(xattr::set(&path, key, value), key, user_xattrs)?;
            }
        }
        utimensat(
            directory,
            name,
            &unchanged_time(),
            &self.time(),
            UtimensatFlags::NoFollowSymlink,
        )?;
        Ok(())
    }

    /// Whether new files have the right owner already.
    fn is_own(&self) -> bool {
        (self.uid, self.gid) == own_ids()
    }

    /// `security.capability` is last, so that no later change removes it.
    fn kept_xattrs(&self) -> impl Iterator<Item = (&CStr, &[u8])> {
        let all = || {
            self.xattrs
                .iter()
                .filter(|(name, _)| !belongs_to_overlay(name))
        };
        let capability = |name: &CStr| name.to_bytes() == b"security.capability";
        all()
            .filter(move |(name, _)| !capability(name))
            .chain(all().filter(move |(name, _)| capability(name)))
            .map(|(name, value)| (name.as_c_str(), value.as_slice()))
    }

    fn time(&self) -> TimeSpec {
        TimeSpec::new(self.mtime.0, self.mtime.1.into())
    }
}

/// Creates a file that only its owner may open until its attributes are set.
pub(crate) fn new_file(directory: impl AsFd, name: &[u8]) -> nix::Result<File> {
    let flags =
        OFlag::O_WRONLY | OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
    openat(directory, name, flags, Mode::S_IRUSR | Mode::S_IWUSR).map(File::from)
}

/// The user and group of new files. Cached, because there are many files.
fn own_ids() -> (u32, u32) {
    static OWN: OnceLock<(u32, u32)> = OnceLock::new();
    *OWN.get_or_init(|| (Uid::effective().as_raw(), Gid::effective().as_raw()))
}

/// Whether the attribute controls overlayfs (`trusted.overlay.*`, `user.overlay.*`). Archives must
/// not set these.
pub(crate) fn belongs_to_overlay(name: &CStr) -> bool {
    name.to_bytes().split(|byte| *byte == b'.').nth(1) == Some(b"overlay")
}

/// Whether it is a whiteout: a character device 0:0.
pub(crate) fn is_whiteout(stat: &FileStat) -> bool {
    stat.st_mode & libc::S_IFMT == libc::S_IFCHR && stat.st_rdev == 0
}

pub(crate) fn is_directory(stat: &FileStat) -> bool {
    stat.st_mode & libc::S_IFMT == libc::S_IFDIR
}

/// Marks a directory as opaque: it hides its content in the layers below.
pub(crate) fn set_opaque(directory: BorrowedFd<'_>, name: &[u8]) -> io::Result<()> {
    let path = beneath(directory, OsStr::from_bytes(name));
    xattr::set(&path, opaque_attribute(), b"y")
}

/// Whether the directory hides its content in the layers below.
pub(crate) fn is_opaque(directory: BorrowedFd<'_>, name: &[u8]) -> io::Result<bool> {
    let path = beneath(directory, OsStr::from_bytes(name));
    Ok(xattr::get(&path, opaque_attribute())?.as_deref() == Some(b"y"))
}

/// Returns the extended attribute that marks a directory as opaque. In a user namespace, overlays
/// are mounted with `userxattr`, because `trusted.*` needs the host's root.
fn opaque_attribute() -> &'static CStr {
    if user_namespace::is_inside() {
        c"user.overlay.opaque"
    } else {
        c"trusted.overlay.opaque"
    }
}

/// Ignores errors of file systems without extended attributes, of `user.*` on files that can't have
/// them (xattr(7)), and of attributes that can't be set in a user namespace, like other tools.
fn ignore_unsupported(result: io::Result<()>, name: &CStr, user_xattrs: bool) -> io::Result<()> {
    match result {
        Err(error) if error.raw_os_error() == Some(libc::EOPNOTSUPP) => Ok(()),
        Err(error) if error.raw_os_error() == Some(libc::EPERM) && user_namespace::is_inside() => {
            Ok(())
        }
        Err(error)
            if error.raw_os_error() == Some(libc::EPERM)
                && !user_xattrs
                && name.to_bytes().starts_with(b"user.") =>
        {
            Ok(())
        }
        other => other,
    }
}

fn unchanged_time() -> TimeSpec {
    TimeSpec::new(0, libc::UTIME_OMIT)
}
