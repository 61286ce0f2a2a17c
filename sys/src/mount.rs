//! Detached mounts (fsopen(2)), and mount points.

use std::ffi::{CStr, OsStr};
use std::io;
use std::os::fd::{AsFd, OwnedFd};

use rustix::fs::{Mode, OFlags, ResolveFlags, openat2};
use rustix::io::Errno;
use rustix::mount::{
    FsMountFlags, FsOpenFlags, MountAttrFlags, fsconfig_create, fsconfig_set_flag,
    fsconfig_set_string, fsmount, fsopen,
};

/// A file system that is being configured.
#[derive(Debug)]
pub struct MountContext(OwnedFd);

impl MountContext {
    /// Begins with a file system of this type.
    pub fn open(kind: &CStr) -> io::Result<MountContext> {
        Ok(MountContext(fsopen(kind, FsOpenFlags::FSOPEN_CLOEXEC)?))
    }

    /// Sets an option that has a value.
    pub fn set(&self, key: &CStr, value: &CStr) -> io::Result<()> {
        self.explained(fsconfig_set_string(&self.0, key, value))
    }

    /// Sets an option that has none.
    pub fn flag(&self, key: &CStr) -> io::Result<()> {
        self.explained(fsconfig_set_flag(&self.0, key))
    }

    /// Creates the file system and a mount of it that belongs to no mount namespace: it goes when
    /// the descriptor is closed.
    pub fn mount(self, read_only: bool) -> io::Result<OwnedFd> {
        self.explained(fsconfig_create(&self.0))?;
        let attributes = if read_only {
            MountAttrFlags::MOUNT_ATTR_RDONLY
        } else {
            MountAttrFlags::empty()
        };
        Ok(fsmount(&self.0, FsMountFlags::FSMOUNT_CLOEXEC, attributes)?)
    }

    /// Adds the kernel's message for the last failure, read from the context.
    fn explained(&self, result: rustix::io::Result<()>) -> io::Result<()> {
        let Err(errno) = result else { return Ok(()) };
        let error = io::Error::from(errno);
        let mut text = [0u8; 512];
        let length = rustix::io::read(&self.0, &mut text).unwrap_or(0);
        let text = String::from_utf8_lossy(&text[..length]);
        match text.trim().trim_start_matches("e ") {
            "" => Err(error),
            text => Err(io::Error::new(error.kind(), format!("{error} ({text})"))),
        }
    }
}

/// Fails if something is mounted on `name` in `directory`. The kernel protects only the mount
/// points of the caller's namespace: removing or replacing one of a container would unmount it
/// there (mount_namespaces(7), "Restrictions on mount namespaces").
pub fn refuse_mount_point(directory: impl AsFd, name: &OsStr) -> io::Result<()> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    match openat2(directory, name, flags, Mode::empty(), ResolveFlags::NO_XDEV) {
        Err(Errno::XDEV) => Err(io::Error::new(
            io::ErrorKind::ResourceBusy,
            "it is a mount point; change the file that is mounted there",
        )),
        other => Ok(other.map(drop)?),
    }
}
