//! The options of a tmpfs that both Docker and the kernel accept.

use super::MountError;

/// The flags of mount(8). Docker also lets `bind`, `rbind` and `remount` pass, but a new tmpfs
/// can't be mounted with those.
const FLAGS: &str = "async atime defaults dev diratime dirsync exec mand noatime nodev nodiratime \
    noexec nomand norelatime nostrictatime nosuid private relatime rprivate rshared rslave \
    runbindable shared slave strictatime suid sync unbindable";

/// The memory policies of tmpfs(5), which may be followed by flags and nodes.
const POLICIES: [&str; 5] = ["default", "prefer", "bind", "interleave", "local"];

/// Checks an option other than a size in bytes, the mode, `ro` and `rw`.
pub(super) fn option(option: &str) -> Result<String, MountError> {
    let is_known = match option.split_once('=') {
        Some(("uid" | "gid", id)) => id.parse::<u32>().is_ok(),
        Some(("size", share)) => share.strip_suffix('%').is_some_and(is_number),
        Some(("nr_inodes" | "nr_blocks", count)) => {
            let digits = count.strip_suffix(['k', 'K', 'm', 'M', 'g', 'G']);
            is_number(digits.unwrap_or(count))
        }
        Some(("mpol", policy)) => {
            let name = policy.split([':', '=']).next().unwrap_or_default();
            POLICIES.contains(&name) && !policy.contains(',')
        }
        Some(_) => false,
        None => FLAGS.split(' ').any(|flag| flag == option),
    };

    if is_known {
        Ok(option.to_owned())
    } else {
        Err(MountError::TmpfsOption(option.to_owned()))
    }
}

fn is_number(text: &str) -> bool {
    text.parse::<u64>().is_ok()
}
