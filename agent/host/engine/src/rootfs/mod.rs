//! Access to a container's files: by a detached read-only mount if it doesn't run, by the root of
//! its init if it does. Paths are resolved inside the container.

pub(crate) mod in_root;
pub(crate) mod mount_points;
pub(crate) mod private_mounts;
pub(crate) mod users;

use std::fs::File;
use std::os::fd::OwnedFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use images::Snapshot;
use nix::fcntl::OFlag;

use crate::base::Base;
use crate::error::{Error, Result};
use crate::record::Record;
use crate::rootfs::users::Identity;

/// Larger than any real file; the rest is ignored.
const MAX_PASSWD_SIZE: u64 = 8 << 20;

/// The snapshot of a container. `operation` is the verb for the error if it is missing.
pub(crate) fn snapshot(base: &Base, record: &Record, operation: &'static str) -> Result<Snapshot> {
    let fault = match base.store()?.snapshot(&record.id) {
        Ok(Some(snapshot)) => return Ok(snapshot),
        Ok(None) => "missing",
        Err(images::StoreError::Malformed { .. }) => "damaged",
        Err(error) => return Err(error.into()),
    };
    Err(Error::State {
        operation,
        object: format!("container {}", record.name),
        why: format!("its writable layer is {fault}; remove the container and create it again"),
    })
}

/// A read-only view of a snapshot that is mounted nowhere.
pub(crate) fn open(snapshot: &Snapshot) -> Result<OwnedFd> {
    Ok(snapshot.mount_detached(true)?)
}

/// The root of a running process.
pub(crate) fn of_process(pid: i32) -> Result<OwnedFd> {
    let path = format!("/proc/{pid}/root");
    File::options()
        .read(true)
        .custom_flags(OFlag::O_DIRECTORY.bits() | OFlag::O_PATH.bits())
        .open(&path)
        .map(OwnedFd::from)
        .map_err(Error::io("open", &path))
}

/// Looks up `USER[:GROUP]` in the container.
pub(crate) fn identity(root: &OwnedFd, user: &str, groups: &[String]) -> Result<Identity> {
    let read = |path: &'static str| {
        in_root::read(root, Path::new(path), MAX_PASSWD_SIZE)
            .map(Option::unwrap_or_default)
            .map_err(Error::io("read in the container", path))
    };
    users::resolve(user, groups, &read("/etc/passwd")?, &read("/etc/group")?)
}
