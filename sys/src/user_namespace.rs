//! User namespaces (user_namespaces(7)).

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// The inode number of the initial user namespace (`USER_NS_INIT_INO` in linux/nsfs.h).
const INITIAL: u64 = 0xEFFF_FFFD;

/// Whether this process is in a user namespace other than the initial one. Root of such a namespace can't create devices, set
/// `trusted.*` attributes, load BPF programs or raise hard limits, whatever its capabilities say.
pub fn is_inside() -> bool {
    fs::metadata("/proc/self/ns/user").is_ok_and(|namespace| namespace.ino() != INITIAL)
}

/// The ordinary user that this process runs as on the host, also after it has become root of that user's own namespace. `None` for the
/// host's root, and for root of a system container.
pub fn ordinary_user() -> Option<u32> {
    match rustix::process::geteuid().as_raw() {
        0 if is_inside() => mapped_to_root(&fs::read_to_string("/proc/self/uid_map").ok()?),
        0 => None,
        uid => Some(uid),
    }
}

/// The user that a `uid_map` maps to root with a line of its own.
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
    let unshare = || {
        // SAFETY: unshare(2) with this flag touches no memory and no descriptors.
        match unsafe { libc::unshare(libc::CLONE_NEWUSER) } {
            0 => Ok(()),
            _ => Err(io::Error::last_os_error()),
        }
    };
    // SAFETY: between fork and exec, the closure makes one system call, and allocates nothing.
    unsafe { command.pre_exec(unshare) };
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
