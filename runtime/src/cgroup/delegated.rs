//! The hierarchies that can be used from a user namespace: only those in which a subtree is
//! delegated to its owner. There may be none.

use std::fs;
use std::path::{Path, PathBuf};

use nix::unistd::{AccessFlags, access};

use super::layout::{Layout, V2};

impl Layout {
    /// Keeps the hierarchies in which this process can create the cgroup `relative`, and join it.
    pub(super) fn delegated(mut self, relative: &Path) -> Layout {
        self.v1
            .retain(|v1| delegated_root(&v1.mount, relative).is_some());
        self.v2 = self.v2.and_then(|v2| {
            let root = delegated_root(&v2.mount, relative)?;
            // To move a process, the kernel requires write access to the common ancestor of both
            // cgroups (cgroups(7)).
            let own = fs::read_to_string("/proc/self/cgroup").ok()?;
            let ancestor = v2.mount.join(common_ancestor(&own, relative)?);
            is_writable(&ancestor.join("cgroup.procs")).then(|| V2 {
                mount: v2.mount,
                ..V2::at(root)
            })
        });
        self
    }
}

/// The topmost directory on the way to `relative` below which all that exist are writable.
fn delegated_root(mount: &Path, relative: &Path) -> Option<PathBuf> {
    relative
        .ancestors()
        .map(|ancestor| mount.join(ancestor))
        .skip_while(|directory| !directory.exists())
        .take_while(|directory| is_writable(directory))
        .last()
}

/// The deepest v2 cgroup that contains both `relative` and the process with this
/// `/proc/PID/cgroup`.
fn common_ancestor<'a>(cgroups: &str, relative: &'a Path) -> Option<&'a Path> {
    let own = cgroups.lines().find_map(|line| line.strip_prefix("0::/"))?;
    relative
        .ancestors()
        .find(|ancestor| Path::new(own).starts_with(ancestor))
}

fn is_writable(path: &Path) -> bool {
    access(path, AccessFlags::W_OK).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_ancestors_are_found() {
        let check = |cgroups: &str, expected: Option<&str>| {
            let found = common_ancestor(cgroups, Path::new("user/manager/mini/c1"));
            assert_eq!(found, expected.map(Path::new), "{cgroups}");
        };
        check("0::/user/manager/app/shell\n", Some("user/manager"));
        check("1:cpu:/user/manager\n0::/user/session\n", Some("user"));
        check("0::/\n", Some(""));
        check("1:cpu:/\n", None);
    }
}
