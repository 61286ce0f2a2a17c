//! Mounts the container's cgroups at `/sys/fs/cgroup`.

use std::collections::BTreeMap;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use super::options::{self, Options};
use super::{Context, MountPlan, filesystem, mount_point, open_path, place};
use crate::error::{Error, Result};
use crate::safefs::{self, Create, Root};
use crate::sys::mount::{self, Change, attr};

/// The key of the unified hierarchy in the cgroup paths of a container.
const UNIFIED: &str = "unified";

/// Mounts the cgroups: v2 directly, v1 as a tmpfs with a directory for each hierarchy.
pub(super) fn mount(root: &Root, planned: &MountPlan, context: &Context) -> Result<()> {
    let target = mount_point(root, planned, Create::Directory)?;
    let v1 = only_v1(&context.cgroups);
    let unified = context.cgroups.get(UNIFIED);
    match unified {
        Some(path) if v1.is_empty() => place(&cgroup2(planned, path, context)?, &target, planned),
        _ => {
            let read_only = planned.options.own.set & attr::RDONLY;
            let tmpfs = MountPlan {
                kind: "tmpfs".to_owned(),
                source: PathBuf::from("tmpfs"),
                options: Options {
                    own: Change {
                        set: planned.options.own.set & !attr::RDONLY,
                        ..planned.options.own
                    },
                    ..options::parse(["mode=755"])
                },
                ..planned.clone()
            };
            let tree = filesystem::make(&tmpfs, None)?;
            place(&tree, &target, &tmpfs)?;
            let tree = Root::new(tree);
            for (directory, links, path) in hierarchies(&v1, unified.map(PathBuf::as_path)) {
                bind(&tree, planned, &directory, path)?;
                for link in links {
                    let at = safefs::path_of(&tree).join(&link);
                    symlink(&directory, at).map_err(Error::sys("link", link))?;
                }
            }
            mount::change(
                tree.as_fd(),
                Change {
                    set: read_only,
                    ..Change::default()
                },
            )
            .map_err(Error::sys("make read-only", planned.destination.display()))?;
            match planned.options.propagation {
                Some(propagation) => mount::propagate(tree.as_fd(), propagation).map_err(
                    Error::sys("set the propagation of", planned.destination.display()),
                ),
                None => Ok(()),
            }
        }
    }
}

/// The destination and the source of each cgroup that [`mount()`] may bind.
pub(crate) fn binds(
    planned: &MountPlan,
    cgroups: &BTreeMap<String, PathBuf>,
) -> Vec<(PathBuf, PathBuf)> {
    let v1 = only_v1(cgroups);
    let unified = cgroups.get(UNIFIED);
    if let Some(path) = unified.filter(|_| v1.is_empty()) {
        return vec![(planned.destination.clone(), path.clone())];
    }
    hierarchies(&v1, unified.map(PathBuf::as_path))
        .into_iter()
        .map(|(name, _, path)| (planned.destination.join(name), path.to_owned()))
        .collect()
}

fn only_v1(cgroups: &BTreeMap<String, PathBuf>) -> BTreeMap<&str, &Path> {
    let v1 = cgroups.iter().filter(|(name, _)| *name != UNIFIED);
    v1.map(|(name, path)| (name.as_str(), path.as_path()))
        .collect()
}

/// Returns for each hierarchy its directory, the links to that, and the container's cgroup.
fn hierarchies<'a>(
    v1: &BTreeMap<&str, &'a Path>,
    unified: Option<&'a Path>,
) -> Vec<(String, Vec<String>, &'a Path)> {
    let mut by_path: BTreeMap<&Path, Vec<String>> = BTreeMap::new();
    for (name, path) in v1 {
        by_path
            .entry(path)
            .or_default()
            .push(name.strip_prefix("name=").unwrap_or(name).to_owned());
    }
    let mut found: Vec<_> = by_path
        .into_iter()
        .map(|(path, names)| {
            let links = if names.len() > 1 {
                names.clone()
            } else {
                Vec::new()
            };
            (names.join(","), links, path)
        })
        .collect();
    found.extend(unified.map(|path| (UNIFIED.to_owned(), Vec::new(), path)));
    found
}

fn cgroup2(planned: &MountPlan, path: &Path, context: &Context) -> Result<OwnedFd> {
    if context.own_cgroup_namespace {
        // A new mount shows the container's cgroup, which is the root of its cgroup namespace.
        let fresh = MountPlan {
            kind: "cgroup2".to_owned(),
            source: PathBuf::from("cgroup"),
            ..planned.clone()
        };
        if let Ok(tree) = filesystem::make(&fresh, None) {
            return Ok(tree);
        }
    }
    clone(path)
}

fn bind(tmpfs: &Root, planned: &MountPlan, name: &str, path: &Path) -> Result<()> {
    let target = tmpfs.find_or_create(Path::new(name), Create::Directory)?;
    let tree = clone(path)?;
    mount::attach_changed(tree.as_fd(), target.as_fd(), planned.options.own)
        .map_err(Error::sys("attach", path.display()))
}

fn clone(path: &Path) -> Result<OwnedFd> {
    let source = open_path(path)?;
    mount::clone_tree(source.as_fd(), false).map_err(Error::sys("clone", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_hierarchies_get_links() {
        let cpu = Path::new("/c/cpu,cpuacct/x");
        let systemd = Path::new("/c/systemd/x");
        let unified = Path::new("/c/unified/x");
        let v1 = BTreeMap::from([("cpu", cpu), ("cpuacct", cpu), ("name=systemd", systemd)]);
        let names = |names: &[&str]| {
            names
                .iter()
                .map(|name| (*name).to_owned())
                .collect::<Vec<_>>()
        };
        assert_eq!(
            hierarchies(&v1, Some(unified)),
            [
                ("cpu,cpuacct".to_owned(), names(&["cpu", "cpuacct"]), cpu),
                ("systemd".to_owned(), vec![], systemd),
                ("unified".to_owned(), vec![], unified)
            ]
        );
    }
}
