//! User namespaces: their ID mappings, and what a process in one can't do for itself.

use std::fs::File;
use std::os::fd::{AsFd, OwnedFd};
use std::process::Command;

use nix::sys::stat::{SFlag, fstat};
use nix::unistd::{Gid, Uid, fchown};
use oci_spec::runtime::LinuxIdMapping;

use crate::error::{Error, ErrorKind, Result};
use crate::sys::clone::IdleChild;

/// The ID mappings of a user namespace or of a mount.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mappings {
    /// The content of `/proc/PID/uid_map`.
    uid: String,
    /// The content of `/proc/PID/gid_map`.
    gid: String,
}

impl Mappings {
    /// The mappings of a specification; `None` if both lists are empty.
    pub(crate) fn new(uid: &[LinuxIdMapping], gid: &[LinuxIdMapping]) -> Option<Mappings> {
        let line = |mapping: &LinuxIdMapping| {
            let inside = mapping.container_id();
            let outside = mapping.host_id();
            format!("{inside} {outside} {}\n", mapping.size())
        };
        (!uid.is_empty() || !gid.is_empty()).then(|| Mappings {
            uid: uid.iter().map(line).collect(),
            gid: gid.iter().map(line).collect(),
        })
    }

    /// The mappings of a process in another user namespace.
    pub(crate) fn of_process(pid: i32) -> Result<Mappings> {
        let read = |file: &str| {
            let path = format!("/proc/{pid}/{file}");
            std::fs::read_to_string(&path).map_err(Error::sys("read", &path))
        };
        Ok(Mappings {
            uid: read("uid_map")?,
            gid: read("gid_map")?,
        })
    }

    /// Sets the mappings of the new user namespace that a process is in.
    pub(crate) fn write(&self, pid: i32) -> Result<()> {
        if !Uid::effective().is_root() && self.is_more_than_own() {
            return self.write_with_helpers(pid);
        }
        if !Uid::effective().is_root() {
            // The kernel demands this of ordinary users, who could otherwise leave a group that
            // denies them something.
            let path = format!("/proc/{pid}/setgroups");
            std::fs::write(&path, "deny").map_err(Error::sys("write", &path))?;
        }
        for (file, lines) in [("gid_map", &self.gid), ("uid_map", &self.uid)] {
            let path = format!("/proc/{pid}/{file}");
            std::fs::write(&path, lines).map_err(Error::sys("write the mappings to", &path))?;
        }
        Ok(())
    }

    /// Whether they map anything but the user and the group of this process.
    fn is_more_than_own(&self) -> bool {
        let only = |lines: &str, id: u32| {
            lines.lines().count() == 1 && lines.ends_with(&format!(" {id} 1\n"))
        };
        !only(&self.uid, Uid::effective().as_raw()) || !only(&self.gid, Gid::effective().as_raw())
    }

    /// Lets newuidmap(1) and newgidmap(1) set the mappings. They allow the ranges in `/etc/subuid`
    /// and `/etc/subgid`.
    fn write_with_helpers(&self, pid: i32) -> Result<()> {
        for (helper, lines) in [("newgidmap", &self.gid), ("newuidmap", &self.uid)] {
            let mut command = Command::new(helper);
            command.arg(pid.to_string()).args(lines.split_whitespace());
            let output = command.output().map_err(Error::sys("execute", helper))?;
            if !output.status.success() {
                let said = String::from_utf8_lossy(&output.stderr);
                let message = format!("set the ID mappings: {}", said.trim());
                return Err(Error::new(ErrorKind::Permission, message));
            }
        }
        Ok(())
    }

    /// The user and group of the host that root is mapped to.
    pub(crate) fn root(&self) -> Result<(Uid, Gid)> {
        let of = |lines: &str| {
            let mut lines = lines.lines().map(str::split_whitespace);
            lines.find_map(|mut numbers| match numbers.next()? {
                "0" => numbers.next()?.parse().ok(),
                _ => None,
            })
        };
        match of(&self.uid).zip(of(&self.gid)) {
            Some((uid, gid)) => Ok((Uid::from_raw(uid), Gid::from_raw(gid))),
            None => Err(Error::invalid("the ID mappings must include the ID 0")),
        }
    }

    /// Creates a user namespace with these mappings. It has no process, and exists while the
    /// descriptor is open.
    pub(crate) fn create_namespace(&self) -> Result<OwnedFd> {
        open_namespace(&self.fork(0)?, "user")
    }

    /// Forks a process in a new user namespace with these mappings, and in the new namespaces
    /// `flags`, which it owns.
    fn fork(&self, flags: i32) -> Result<IdleChild> {
        let child = IdleChild::fork(libc::CLONE_NEWUSER | flags).map_err(|errno| match errno {
            nix::errno::Errno::ENOSPC => Error::new(
                ErrorKind::Limit,
                "create a user namespace: this host allows no more; raise the sysctl user.max_user_namespaces",
            ),
            _ => Error::sys("create", "a user namespace")(errno),
        })?;
        self.write(child.pid())?;
        Ok(child)
    }
}

fn open_namespace(child: &IdleChild, name: &str) -> Result<OwnedFd> {
    let path = format!("/proc/{}/ns/{name}", child.pid());
    let file = File::open(&path).map_err(Error::sys("open", &path))?;
    Ok(file.into())
}

/// A new user namespace, and a new network namespace that it owns. A caller can set up the network
/// before a container joins both. They exist while the descriptors are open or a process is in
/// them.
#[derive(Debug)]
pub struct UserNamespace {
    /// The user namespace.
    pub user: OwnedFd,
    /// The network namespace. Root of the user namespace can have capabilities in it.
    pub network: OwnedFd,
}

impl UserNamespace {
    /// Creates the namespaces. The calling process may have several threads.
    ///
    /// # Errors
    /// If the mappings are invalid, or the host allows no more user namespaces.
    pub fn create(uid: &[LinuxIdMapping], gid: &[LinuxIdMapping]) -> Result<UserNamespace> {
        let mappings = Mappings::new(uid, gid)
            .ok_or_else(|| Error::invalid("a user namespace needs ID mappings"))?;
        let child = mappings.fork(libc::CLONE_NEWNET)?;
        Ok(UserNamespace {
            user: open_namespace(&child, "user")?,
            network: open_namespace(&child, "net")?,
        })
    }
}

/// Gives the pipes among `streams` to root of the user namespace that `pid` is in. Otherwise its
/// processes could not open them again as `/dev/stdout`.
pub(crate) fn chown_pipes(pid: i32, streams: &[OwnedFd]) -> Result<()> {
    let (uid, gid) = Mappings::of_process(pid)?.root()?;
    for stream in streams {
        let kind = fstat(stream).map(|status| status.st_mode & SFlag::S_IFMT.bits());
        if kind == Ok(SFlag::S_IFIFO.bits()) {
            // If the caller may not do this, the stream itself still works.
            let _ = fchown(stream.as_fd(), Some(uid), Some(gid));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn root_is_found_in_the_mappings() {
        fn check(uid: &str, gid: &str, expected: Option<(u32, u32)>) {
            let mappings = Mappings {
                uid: uid.to_owned(),
                gid: gid.to_owned(),
            };
            let root = mappings.root().ok();
            let root = root.map(|(uid, gid)| (uid.as_raw(), gid.as_raw()));
            assert_eq!(root, expected, "{uid:?} {gid:?}");
        }
        check("0 1000 5\n", "0 2000 5\n", Some((1000, 2000)));
        check("   1  7000  9\n   0    5  1\n", "0 6 1\n", Some((5, 6)));
        check("1 1000 5\n", "0 2000 5\n", None);
        check("0 1000 5\n", "", None);
    }
}
