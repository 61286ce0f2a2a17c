//! The cgroup directory of a container in one hierarchy.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

use super::UNIFIED;
use super::error::{CgroupError, Result};
use super::files;
use super::layout::{Controller, Layout, Version};
use super::scope::Unit;

/// The cgroup directory of a container in one hierarchy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Group {
    pub(super) version: Version,
    pub(super) path: PathBuf,
    /// The mount point of the hierarchy; the directory itself if that is not needed any more.
    mount: PathBuf,
    pub(super) names: Vec<String>,
}

/// Parses `cgroupsPath` as a path relative to the mount points.
pub(super) fn relative(path: &str) -> Result<PathBuf> {
    let bad = |reason| CgroupError::Path {
        path: path.to_owned(),
        reason,
    };
    let of_systemd = Unit::parse(path).map(|unit| unit.path());
    let text = of_systemd.as_deref().unwrap_or(path);
    if text.contains('\0') || text.contains('\n') {
        return Err(bad("it contains a line break or a zero byte"));
    }
    let mut relative = PathBuf::new();
    for component in Path::new(text).components() {
        match component {
            Component::Normal(part) if part.len() > 255 => {
                return Err(bad("a part is longer than 255 bytes"));
            }
            Component::Normal(part) => relative.push(part),
            Component::RootDir | Component::CurDir => {}
            Component::ParentDir | Component::Prefix(_) => {
                return Err(bad("it must not contain \"..\""));
            }
        }
    }
    if relative.as_os_str().is_empty() {
        Err(bad("it must name a directory below the root"))
    } else {
        Ok(relative)
    }
}

impl Group {
    /// Returns one group for each hierarchy.
    pub(super) fn all(layout: &Layout, relative: &Path) -> Vec<Group> {
        let v1 = layout.v1.iter().map(|v1| Group {
            version: Version::V1,
            path: v1.mount.join(relative),
            mount: v1.mount.clone(),
            names: v1.names.clone(),
        });
        let v2 = layout.v2.iter().map(|v2| Group {
            version: Version::V2,
            path: v2.mount.join(relative),
            mount: v2.mount.clone(),
            names: vec![UNIFIED.to_owned()],
        });
        v1.chain(v2).collect()
    }

    /// Reads the paths of a container's state.
    pub(super) fn from_paths(paths: &BTreeMap<String, PathBuf>) -> Vec<Group> {
        let mut groups: Vec<Group> = Vec::new();
        for (name, path) in paths {
            match groups.iter_mut().find(|group| group.path == *path) {
                Some(group) => group.names.push(name.clone()),
                None => groups.push(Group {
                    version: if name == UNIFIED {
                        Version::V2
                    } else {
                        Version::V1
                    },
                    path: path.clone(),
                    mount: path.clone(),
                    names: vec![name.clone()],
                }),
            }
        }
        groups
    }

    /// A directory below this one.
    pub(super) fn below(&self, relative: &Path) -> Group {
        Group {
            path: self.path.join(relative),
            ..self.clone()
        }
    }

    /// This directory and those above it, without the root of the hierarchy.
    pub(super) fn ancestors(&self) -> impl Iterator<Item = &Path> {
        self.path.ancestors().take_while(|path| *path != self.mount)
    }

    /// Controllers of a v1 hierarchy.
    pub(super) fn controllers(&self) -> Vec<Controller> {
        self.names
            .iter()
            .filter_map(|name| Controller::from_v1(name))
            .collect()
    }

    /// Creates the directory and its parents, and prepares it for processes.
    pub(super) fn make(&self) -> Result<()> {
        let mut made = self.make_directories();
        // Another process has removed an empty parent.
        for _ in 0..8 {
            match &made {
                Err(CgroupError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
                    made = self.make_directories();
                }
                _ => break,
            }
        }
        made
    }

    fn make_directories(&self) -> Result<()> {
        let cpuset =
            self.version == Version::V1 && self.controllers().contains(&Controller::Cpuset);
        // Usually the parents exist, and most v1 hierarchies need nothing else.
        if self.version == Version::V1 && !cpuset && fs::create_dir(&self.path).is_ok() {
            return Ok(());
        }
        let mut directory = self.mount.clone();
        for part in self
            .path
            .strip_prefix(&self.mount)
            .unwrap_or(&self.path)
            .components()
        {
            if self.version == Version::V2 {
                enable_controllers(&directory)?;
            }
            let parent = directory.clone();
            directory.push(part);
            match fs::create_dir(&directory) {
                Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                    return Err(CgroupError::io("make cgroup", &directory)(error));
                }
                _ => {}
            }
            if cpuset {
                copy_cpuset_from(&parent, &directory)?;
            }
        }
        Ok(())
    }
}

/// Copies processors and memory nodes from the parent, because no process can join a new v1 cpuset
/// without them.
fn copy_cpuset_from(parent: &Path, directory: &Path) -> Result<()> {
    for name in ["cpuset.cpus", "cpuset.mems"] {
        let file = directory.join(name);
        let read = |path: PathBuf| files::read(&path).map_err(CgroupError::io("read", path));
        if read(file.clone())?.trim().is_empty() {
            let value = read(parent.join(name))?;
            fs::write(&file, value.trim()).map_err(CgroupError::io("write", &file))?;
        }
    }
    Ok(())
}

/// Enables all controllers of a v2 directory for its subdirectories. If one can't be enabled, only
/// limits that need it fail later.
fn enable_controllers(directory: &Path) -> Result<()> {
    let words = |name: &str| files::read(&directory.join(name)).unwrap_or_default();
    let available = words("cgroup.controllers");
    let enabled = words("cgroup.subtree_control");
    let enabled: Vec<&str> = enabled.split_whitespace().collect();
    let missing: Vec<String> = available
        .split_whitespace()
        .filter(|controller| !enabled.contains(controller))
        .map(|controller| format!("+{controller}"))
        .collect();
    if missing.is_empty() {
        return Ok(());
    }
    let control = directory.join("cgroup.subtree_control");
    if files::write(&control, &missing.join(" ")).is_err() {
        for one in missing {
            // For example, +cpu fails while there are realtime processes. The others are still
            // enabled.
            let _ = files::write(&control, &one);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_stay_below() {
        let check = |path: &str, expected: Result<&str, &str>| {
            let seen = relative(path).map_err(|error| error.to_string());
            match expected {
                Ok(expected) => assert_eq!(seen.as_deref(), Ok(Path::new(expected)), "{path}"),
                Err(part) => assert!(
                    seen.as_ref().is_err_and(|text| text.contains(part)),
                    "{path}: {seen:?}"
                ),
            }
        };
        check("/mini/c1", Ok("mini/c1"));
        check("mini//./c1/", Ok("mini/c1"));
        check(
            "machine.slice:libpod:1f",
            Ok("machine.slice/libpod-1f.scope"),
        );
        check(":docker:1f", Ok("system.slice/docker-1f.scope"));
        check("../escaped", Err("must not contain"));
        check("/a/../../escaped", Err("must not contain"));
        check("..:x:../../y", Err("must not contain"));
        check("/", Err("below the root"));
        check("", Err("below the root"));
        check("/a\nb", Err("line break"));
        check(&"x".repeat(256), Err("255"));
    }

    #[test]
    fn states_bring_groups_back() {
        let paths = BTreeMap::from([
            ("cpu".to_owned(), PathBuf::from("/c/cpu,cpuacct/x")),
            ("cpuacct".to_owned(), PathBuf::from("/c/cpu,cpuacct/x")),
            ("name=systemd".to_owned(), PathBuf::from("/c/systemd/x")),
            ("unified".to_owned(), PathBuf::from("/c/unified/x")),
        ]);
        let groups = Group::from_paths(&paths);
        assert_eq!(groups.len(), 3);
        assert_eq!(
            groups[0].controllers(),
            [Controller::Cpu, Controller::CpuAccounting]
        );
        assert_eq!(groups[2].version, Version::V2);
        let all = crate::cgroup::Cgroups::from_paths(&paths);
        assert_eq!(all.paths(), paths);
    }
}
