//! The cgroups of monitors and other processes that run longer than their caller.
//!
//! On v1, this is the parent of the containers' cgroups. On v2, a cgroup with subdirectories can't
//! have processes, so they have their own directory beside those of the containers. It is removed
//! when the last of them ends.

use std::ffi::CString;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::errno::Errno;

use super::error::{CgroupError, Result};
use super::files;
use super::group::{self, Group};
use super::layout::{Layout, Version};
use crate::error::Error;
use crate::sys::clone::{self, Cloned};
use crate::sys::{pidfd, process};

/// The directory's name, beside those of the containers.
const NAME: &str = "monitors";
/// How often to try again if another process has removed the directory before this one has joined
/// it.
const ATTEMPTS: u32 = 16;
/// How long the last process may take to end.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Forks a process that is not in the caller's cgroups. On v1, this process moves itself, because
/// that is fast. On v2, the child is created in its cgroup, because moving it would delay all forks
/// on the machine.
pub(crate) fn fork(parent: &str) -> crate::Result<Cloned> {
    let relative = group::relative(parent)?;
    let groups = Group::all(&Layout::usable_for(&relative)?, &relative);
    let mut unified = None;
    for group in groups {
        match group.version {
            Version::V1 => {
                group.make()?;
                let tasks = group.path.join("tasks");
                files::write(&tasks, "0").map_err(CgroupError::io("write to", &tasks))?;
            }
            Version::V2 => unified = Some(group.below(NAME.as_ref())),
        }
    }
    let cloned = match unified {
        Some(group) => fork_into(&group)?,
        None => clone::clone(0, None),
    };
    cloned.map_err(Error::sys("fork", "a process that stays"))
}

fn fork_into(group: &Group) -> Result<std::result::Result<Cloned, Errno>> {
    let mut attempt = 0;
    loop {
        group.make()?;
        attempt += 1;
        let cloned = match files::open_directory(&group.path) {
            Ok(directory) => clone::clone(0, Some(directory.as_fd())),
            Err(_) => Err(Errno::ENODEV),
        };
        match cloned {
            // The last process in it has just removed it.
            Err(Errno::ENODEV | Errno::ENOENT) if attempt < ATTEMPTS => {}
            // Before Linux 5.7 it has to be moved.
            Err(Errno::EINVAL | Errno::E2BIG) => {
                let processes = group.path.join("cgroup.procs");
                files::write(&processes, "0").map_err(CgroupError::io("write to", &processes))?;
                return Ok(clone::clone(0, None));
            }
            other => return Ok(other),
        }
    }
}

/// The v2 directory, and the root of its hierarchy.
fn unified(parent: &str) -> crate::Result<Option<(PathBuf, PathBuf)>> {
    let layout = Layout::of_this_machine()?;
    let Some(v2) = layout.v2 else { return Ok(None) };
    let path = v2.mount.join(group::relative(parent)?).join(NAME);
    Ok(Some((path, v2.mount)))
}

/// Removes the directory if it has no processes.
pub fn tidy(parent: &str) {
    if let Ok(Some((path, _))) = unified(parent) {
        // It may be missing or in use.
        let _ = std::fs::remove_dir(path);
    }
}

/// The cgroup of the init process, below `root`.
fn of_init(root: &Path) -> Option<PathBuf> {
    let groups = std::fs::read_to_string("/proc/1/cgroup").ok()?;
    Some(root.join(groups.lines().find_map(|line| line.strip_prefix("0::/"))?))
}

/// Forks a child that removes the directory after the end of this process. The child is in another
/// cgroup, and allocates nothing.
pub(crate) fn remove_after_exit(parent: &str) -> crate::Result<()> {
    let Some((path, root)) = unified(parent)? else {
        return Ok(());
    };
    let Ok(path) = CString::new(path.as_os_str().as_bytes()) else {
        return Ok(());
    };
    let this = pidfd::open(std::process::id().cast_signed())
        .map_err(Error::sys("open", "this process"))?;
    let number = this.as_raw_fd().cast_unsigned();
    let mut cloned = clone::clone(0, Some(files::open_directory(&root)?.as_fd()));
    // The root of a cgroup namespace takes no process once it passes on controllers (cgroups(7)).
    if let Err(Errno::EBUSY) = cloned
        && let Some(init) = of_init(&root).and_then(|path| files::open_directory(&path).ok())
    {
        cloned = clone::clone(0, Some(init.as_fd()));
    }
    // Otherwise the directory stays until `tidy` removes it.
    if let Ok(Cloned::Child) = cloned {
        // The child must not keep this process's descriptors, such as locks and sockets.
        for (first, last) in [(0, number.wrapping_sub(1)), (number + 1, libc::c_uint::MAX)] {
            // SAFETY: no memory is involved, and none of the others is used or dropped any more:
            // the child ends by _exit(2).
            unsafe { libc::syscall(libc::SYS_close_range, first, last, 0) };
        }
        let _ = pidfd::wait_end(this.as_fd(), TIMEOUT);
        for _ in 0..20 {
            // A directory with a process in it is not removed.
            if rustix::fs::rmdir(path.as_c_str()) != Err(rustix::io::Errno::BUSY) {
                break;
            }
            // The kernel removes a process from its cgroup shortly after its end.
            std::thread::sleep(Duration::from_micros(500));
        }
        process::exit_now(0);
    }
    Ok(())
}
