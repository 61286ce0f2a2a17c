//! Measures how much more memory the containers of this host can get.

use std::path::Path;

use super::system;
use crate::config::Config;
use crate::error::{Error, Result};
use crate::state::json::read_text;

/// The names that one version of cgroups uses for memory.
struct Controller {
    mount_point: &'static str,
    limit: &'static str,
    usage: &'static str,
    /// The fields of `memory.stat` for caches, which the kernel frees before it kills a process.
    caches: &'static [&'static str],
}

const V2: Controller = Controller {
    mount_point: "/sys/fs/cgroup",
    limit: "memory.max",
    usage: "memory.current",
    caches: &["active_file", "inactive_file", "slab_reclaimable"],
};

const V1: Controller = Controller {
    mount_point: "/sys/fs/cgroup/memory",
    limit: "memory.limit_in_bytes",
    usage: "memory.usage_in_bytes",
    caches: &["total_active_file", "total_inactive_file"],
};

/// Returns the bytes that containers can still get without swapping: the host's available memory,
/// or less if they are closer to the limit on all of them together.
pub fn memory_headroom(config: &Config) -> Result<u64> {
    let mut headroom = system::available_memory();
    for controller in [V2, V1] {
        let parent = config.cgroup_parent.trim_start_matches('/');
        let parent = Path::new(controller.mount_point).join(parent);
        for cgroup in [parent.join("containers"), parent] {
            if let Some(bytes) = controller.headroom(&cgroup)? {
                headroom = headroom.min(bytes);
            }
        }
    }
    Ok(headroom)
}

impl Controller {
    /// Returns `None` if the cgroup doesn't exist, or has no limit.
    fn headroom(&self, cgroup: &Path) -> Result<Option<u64>> {
        let read = |name: &str| match read_text(&cgroup.join(name)) {
            // The cgroup is removed with its last container.
            Err(Error::Io { source, .. }) if source.raw_os_error() == Some(libc::ENODEV) => {
                Ok(None)
            }
            result => result,
        };
        let number = |text: &str| {
            text.trim().parse::<u64>().map_err(|_| {
                Error::Invalid(format!(
                    "read {}: {text:?} is not a number",
                    cgroup.display()
                ))
            })
        };

        let Some(limit) = read(self.limit)?.filter(|limit| limit.trim() != "max") else {
            return Ok(None);
        };
        let (Some(usage), Some(stat)) = (read(self.usage)?, read("memory.stat")?) else {
            return Ok(None);
        };

        let mut used = number(&usage)?;
        for (name, value) in stat.lines().filter_map(|line| line.split_once(' ')) {
            if self.caches.contains(&name) {
                used = used.saturating_sub(number(value)?);
            }
        }
        Ok(Some(number(&limit)?.saturating_sub(used)))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn caches_count_as_available() {
        for (controller, limit, stat, expected) in [
            (V2, "max\n", "", None),
            (V2, "100\n", "anon 60\nfile 30\nactive_file 20\n", Some(30)),
            (V2, "80\n", "anon 90\n", Some(0)),
            (
                V1,
                "100\n",
                "active_file 1\ntotal_active_file 5\n",
                Some(15),
            ),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let cgroup = directory.path();
            assert_eq!(controller.headroom(cgroup).unwrap(), None);

            fs::write(cgroup.join(controller.limit), limit).unwrap();
            fs::write(cgroup.join(controller.usage), "90\n").unwrap();
            fs::write(cgroup.join("memory.stat"), stat).unwrap();
            assert_eq!(controller.headroom(cgroup).unwrap(), expected, "{stat}");
        }
    }
}
