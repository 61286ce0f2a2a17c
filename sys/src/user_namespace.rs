//! User namespaces (user_namespaces(7)).

use std::ffi::CStr;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::fs::{Mode, OFlags, open};
use rustix::thread::{UnshareFlags, unshare_unsafe};

/// The inode number of the initial user namespace (`USER_NS_INIT_INO` in linux/nsfs.h).
const INITIAL: u64 = 0xEFFF_FFFD;

/// Whether this process is in a user namespace other than the initial one. Root of such a namespace
/// can't create devices, set `trusted.*` attributes, load BPF programs or raise hard limits,
/// whatever its capabilities say.
pub fn is_inside() -> bool {
    fs::metadata("/proc/self/ns/user").is_ok_and(|namespace| namespace.ino() != INITIAL)
}

/// The ordinary user that this process runs as on the host, also after it has become root of that
/// user's own namespace. `None` for the host's root, and for root of a system container.
pub fn ordinary_user() -> Option<u32> {
    match rustix::process::geteuid().as_raw() {
        0 if is_inside() => mapped_to_root(&fs::read_to_string("/proc/self/uid_map").ok()?),
        0 => None,
        uid => Some(uid),
    }
}

/// The ID that a `uid_map` or `gid_map` maps to root with a line of its own.
fn mapped_to_root(map: &str) -> Option<u32> {
    let uid = map.lines().find_map(
        |line| match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["0", outside, "1"] => outside.parse().ok(),
            _ => None,
        },
    );
    uid.filter(|uid| *uid != 0)
}

/// Makes `command` start in a new user namespace, which has no ID mappings yet.
pub fn start_in_new(command: &mut Command) {
    start_in_new_with(command, Vec::new());
}

/// Makes `command` see itself as the [ordinary user](ordinary_user) again, if this process has
/// become root of that user's namespace. Programs such as ssh and credential helpers find their
/// keys and sockets by the user ID.
pub fn start_as_ordinary_user(command: &mut Command) {
    let outside = |path| mapped_to_root(&fs::read_to_string(path).ok()?);
    if rustix::process::geteuid().is_root()
        && let Some(uid) = outside("/proc/self/uid_map")
        && let Some(gid) = outside("/proc/self/gid_map")
    {
        let files = vec![
            (c"/proc/self/setgroups", "deny".to_owned()),
            (c"/proc/self/gid_map", format!("{gid} 0 1")),
            (c"/proc/self/uid_map", format!("{uid} 0 1")),
        ];
        start_in_new_with(command, files);
    }
}

/// The child writes `files` after it has entered its namespace.
fn start_in_new_with(command: &mut Command, files: Vec<(&'static CStr, String)>) {
    let work = move || {
        // SAFETY: unshare(2) with this flag touches no memory and no descriptors.
        unsafe { unshare_unsafe(UnshareFlags::NEWUSER) }?;
        for (path, text) in &files {
            let file = open(*path, OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty())?;
            rustix::io::write(file, text.as_bytes())?;
        }
        Ok(())
    };
    // SAFETY: between fork and exec, the closure only makes system calls, and allocates nothing.
    unsafe { command.pre_exec(work) };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_user_behind_root_is_found() {
        let check = |map: &str, expected| assert_eq!(mapped_to_root(map), expected, "{map}");
        check("  0  1000  1\n  1  100000  65536\n", Some(1000));
        check("0 0 4294967295\n", None);
        check("0 100000 65536\n", None);
        check("0 0 1\n", None);
        check("", None);
    }
}
