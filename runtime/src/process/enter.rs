//! Enters cgroups and namespaces.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use nix::errno::Errno;

use super::sync::{Channel, Report};
use crate::cgroup::Entry;
use crate::error::{Error, ErrorKind, Result};
use crate::spec::namespaces::Kind;
use crate::sys::clone::{self, Cloned};
use crate::sys::{pidfd, process};

/// Forks a child in new namespaces `flags` and in the unified cgroup. The returned flag is true if
/// the kernel can't do that, and the child has to join the cgroup itself.
///
/// With `pid_namespace`, the child is in that namespace.
pub(crate) fn clone_into(
    flags: i32,
    entry: &Entry,
    pid_namespace: Option<BorrowedFd<'_>>,
) -> Result<(Cloned, bool)> {
    let Some(namespace) = pid_namespace else {
        return clone_here(flags, entry);
    };
    if crate::sys::user_namespace::is_inside() {
        // This process could not return to the host's PID namespace.
        let namespace = namespace.try_clone_to_owned();
        let namespace = namespace.map_err(Error::sys("copy", "a descriptor"))?;
        return join_and_clone_into(flags, entry, &[(Kind::Pid, namespace)]);
    }
    let own = std::fs::File::open("/proc/self/ns/pid")
        .map_err(Error::sys("open", "/proc/self/ns/pid"))?;
    clone::enter(namespace, libc::CLONE_NEWPID).map_err(Error::sys("join the namespace", "pid"))?;
    let cloned = clone_here(flags, entry);
    if !matches!(cloned, Ok((Cloned::Child, _))) {
        // Later children are in this process's own namespace again.
        clone::enter(own.as_fd(), libc::CLONE_NEWPID)
            .map_err(Error::sys("return to the namespace", "pid"))?;
    }
    cloned
}

/// Clones a child like [`clone_into`], but joins the existing namespaces first. A process can't
/// return from a user namespace, so a helper joins them, and forks the child for the caller.
pub(crate) fn join_and_clone_into(
    flags: i32,
    entry: &Entry,
    joined: &[(Kind, OwnedFd)],
) -> Result<(Cloned, bool)> {
    let (ours, theirs) = Channel::pair()?;
    let forked = clone::clone(0, None).map_err(Error::sys("fork", "to join namespaces"))?;
    let Cloned::Parent(_, helper) = forked else {
        let cloned = join_all(joined).and_then(|()| clone_here(flags | libc::CLONE_PARENT, entry));
        let report = match cloned {
            Ok((Cloned::Child, join_unified)) => return Ok((Cloned::Child, join_unified)),
            Ok((Cloned::Parent(pid, _), _)) => Report::Forked(pid.as_raw()),
            Err(error) => Report::Failed(error),
        };
        // The parent may have ended.
        let _ = theirs.report(&report);
        process::exit_now(0)
    };
    drop(theirs);
    let report = ours.next();
    let _ = pidfd::reap(helper.as_fd());
    match report? {
        // It is our child, so its ID is not reused until we reap it.
        Some(Report::Forked(pid)) => {
            let child = pidfd::open(pid).map_err(Error::sys("open", format!("process {pid}")))?;
            Ok((
                Cloned::Parent(nix::unistd::Pid::from_raw(pid), child),
                false,
            ))
        }
        Some(Report::Failed(error)) => Err(error),
        _ => Err(Error::new(
            ErrorKind::Io,
            "the process that joins the container's namespaces was killed",
        )),
    }
}

/// Joins namespaces, of which some may need the privileges that this process has now, and some
/// those that the user namespace gives it.
fn join_all(joined: &[(Kind, OwnedFd)]) -> Result<()> {
    let enter = |(kind, namespace): &(Kind, OwnedFd)| clone::enter(namespace.as_fd(), kind.flag());
    let remaining: Vec<_> = joined
        .iter()
        .filter(|namespace| namespace.0 == Kind::User || enter(namespace).is_err())
        .collect();
    for namespace in remaining {
        enter(namespace).map_err(Error::sys("join the namespace", namespace.0.name()))?;
    }
    Ok(())
}

fn clone_here(flags: i32, entry: &Entry) -> Result<(Cloned, bool)> {
    let flags = u64::from(flags.cast_unsigned());
    let failed = |errno: Errno| {
        let kind = match errno {
            Errno::EAGAIN | Errno::ENOSPC | Errno::ENOMEM => ErrorKind::Limit,
            Errno::EPERM => ErrorKind::Permission,
            _ => ErrorKind::Io,
        };
        Error::sys("make", "the container's process in its namespaces")(errno).with_kind(kind)
    };
    if let Some(directory) = &entry.unified {
        match clone::clone(flags, Some(directory.as_fd())) {
            Ok(cloned) => return Ok((cloned, false)),
            // The cgroup can't have processes, or the kernel does not support this. Without it,
            // joining later gives a better error.
            Err(Errno::EBUSY | Errno::EINVAL | Errno::EOPNOTSUPP | Errno::EACCES) => {}
            Err(errno) => return Err(failed(errno)),
        }
    }
    let cloned = clone::clone(flags, None).map_err(failed)?;
    Ok((cloned, entry.unified.is_some()))
}

/// Moves this process to the cgroups.
pub(crate) fn join_cgroups(entry: &Entry, unified_too: bool) -> Result<()> {
    let unified = entry.unified_procs.iter().filter(|_| unified_too);
    for file in entry.tasks.iter().chain(unified) {
        // 0 stands for the writing process.
        nix::unistd::write(file, b"0").map_err(Error::sys("join", "the container's cgroup"))?;
    }
    Ok(())
}

/// Enters existing namespaces, except the PID namespace, which the parent enters for its child.
pub(crate) fn join_namespaces(joined: &[(Kind, OwnedFd)]) -> Result<()> {
    for (kind, namespace) in joined.iter().filter(|(kind, _)| *kind != Kind::Pid) {
        clone::enter(namespace.as_fd(), kind.flag())
            .map_err(Error::sys("join the namespace", kind.name()))?;
    }
    Ok(())
}
