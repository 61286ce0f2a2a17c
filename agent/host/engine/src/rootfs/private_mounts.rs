//! Mounts in a namespace that one thread has for itself, so that the host never sees them.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use rustix::mount::{MoveMountFlags, move_mount};

pub(crate) fn enter_new_namespace() -> io::Result<File> {
    unshare(CloneFlags::CLONE_NEWNS)?;
    change(Path::new("/"), MsFlags::MS_REC | MsFlags::MS_PRIVATE)?;
    File::open("/proc/thread-self/ns/mnt")
}

/// Attaches a mount, and makes it private: mounts below the clone of a shared mount would also
/// appear on the host.
pub(crate) fn attach(mount: &OwnedFd, point: impl AsFd) -> io::Result<()> {
    let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH | MoveMountFlags::MOVE_MOUNT_T_EMPTY_PATH;
    move_mount(mount, "", point, "", flags)?;
    change(&path_of(mount), MsFlags::MS_REC | MsFlags::MS_PRIVATE)
}

pub(crate) fn change(path: &Path, flags: MsFlags) -> io::Result<()> {
    Ok(mount(
        None::<&str>,
        path,
        None::<&str>,
        flags,
        None::<&str>,
    )?)
}

pub(crate) fn path_of(file: &OwnedFd) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}
