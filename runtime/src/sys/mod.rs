//! System calls, each as one safe function. They use `rustix` where it has the call.

pub(crate) mod clone;
pub(crate) mod descriptors;
pub(crate) mod mount;
pub(crate) mod netlink;
pub(crate) mod nsfs;
pub(crate) mod pidfd;
pub(crate) mod process;
pub(crate) mod reexec;
pub(crate) mod terminal;

pub(crate) use ::sys::user_namespace;

use std::os::fd::{FromRawFd, OwnedFd};

use nix::errno::Errno;

/// Whether this process is not the host's root: an ordinary user, or root of a user namespace.
pub(crate) fn is_rootless() -> bool {
    !nix::unistd::geteuid().is_root() || user_namespace::is_inside()
}

/// Converts an error of `rustix` to the type that the rest of the runtime matches on.
fn errno(error: rustix::io::Errno) -> Errno {
    Errno::from_raw(error.raw_os_error())
}

/// The result of a system call that returns a descriptor.
fn owned(result: libc::c_long) -> Result<OwnedFd, Errno> {
    let fd = i32::try_from(Errno::result(result)?).map_err(|_| Errno::EBADF)?;
    // SAFETY: callers pass what a system call returned that makes a descriptor, so it is open and
    // nobody else's.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}
