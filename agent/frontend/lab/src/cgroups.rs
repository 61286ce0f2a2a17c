//! The cgroups of a lab. All processes of a host are in a cgroup of one hierarchy, so that they can
//! be found and killed. The hosts' containers have cgroups in all hierarchies.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::error::{Error, Result};
use crate::plan::is_cgroup_of;

/// The cgroup for a host's own processes, because a v2 cgroup with subdirectories can't have
/// processes.
const LEAF: &str = "host";
/// How long killed processes may take to end. In uninterruptible sleep, this depends on a device.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Where the hierarchies are mounted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cgroups {
    /// The unified one, if there is one, then those of version 1.
    hierarchies: Vec<Hierarchy>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Hierarchy {
    mount: PathBuf,
    /// Version 1: its controllers and its name; empty for the unified one.
    names: Vec<String>,
}

impl Cgroups {
    /// Finds the hierarchies of this machine.
    pub(crate) fn find() -> Result<Cgroups> {
        let path = "/proc/thread-self/mountinfo";
        let text = fs::read_to_string(path).map_err(Error::system("read", path))?;
        Ok(Cgroups::parse(&text))
    }

    /// Parses mountinfo (proc(5)).
    fn parse(mountinfo: &str) -> Cgroups {
        let mut hierarchies = Vec::new();
        for line in mountinfo.lines() {
            let Some((left, right)) = line.split_once(" - ") else {
                continue;
            };
            let mut right = right.split(' ');
            let kind = right.next().unwrap_or_default();
            let options = right.nth(1).unwrap_or_default();
            let mount = PathBuf::from(left.split(' ').nth(4).unwrap_or_default());
            let names = options.split(',').filter(|o| !["rw", "ro"].contains(o));
            match kind {
                "cgroup2" => hierarchies.insert(
                    0,
                    Hierarchy {
                        mount,
                        names: vec![],
                    },
                ),
                "cgroup" => hierarchies.push(Hierarchy {
                    mount,
                    names: names.map(str::to_owned).collect(),
                }),
                _ => {}
            }
        }
        Cgroups { hierarchies }
    }

    /// The hierarchy that tracks processes: the unified one, or else one of version 1 that needs no
    /// settings and has no accounting.
    fn tracking(&self) -> Option<&Hierarchy> {
        const FIT: [&str; 4] = ["name=systemd", "pids", "freezer", "devices"];
        let has = |hierarchy: &Hierarchy, name: &str| hierarchy.names.iter().any(|n| n == name);
        let unified = self.hierarchies.iter().find(|h| h.names.is_empty());
        unified.or_else(|| {
            FIT.iter()
                .find_map(|name| self.hierarchies.iter().find(|h| has(h, name)))
        })
    }

    /// Creates the cgroup of a host.
    pub(crate) fn make(&self, cgroup: &str) -> Result<()> {
        let leaf = self.leaf(cgroup)?;
        fs::create_dir_all(&leaf).map_err(Error::system("make cgroup", leaf.display()))
    }

    /// Opens the `cgroup.procs` file of a host, for [`enter`]. It becomes invalid when the cgroup
    /// is removed, even if there is a new one with the same name.
    pub(crate) fn cgroup_file(&self, cgroup: &str) -> Result<File> {
        let path = self.leaf(cgroup)?.join("cgroup.procs");
        let opened = File::options().write(true).open(&path);
        opened.map_err(Error::system("open", path.display()))
    }

    fn leaf(&self, cgroup: &str) -> Result<PathBuf> {
        let hierarchy = self.tracking().ok_or(Error::NoCgroups)?;
        Ok(hierarchy.mount.join(cgroup).join(LEAF))
    }

    /// Finds a cgroup of the lab that has processes.
    pub(crate) fn find_populated(&self, lab: &str) -> Option<PathBuf> {
        let all = self.of_lab(lab).into_iter();
        all.flat_map(|top| tree(&top))
            .find(|path| !members(path).is_empty())
    }

    /// Whether the calling process belongs to the lab.
    pub(crate) fn is_within(&self, lab: &str) -> bool {
        let own = Pid::this().as_raw();
        let all = self.of_lab(lab).into_iter();
        all.flat_map(|top| tree(&top))
            .any(|path| members(&path).contains(&own))
    }

    /// Kills every process of the lab, waits until they are gone and removes the cgroups, in every
    /// hierarchy.
    pub(crate) fn remove(&self, lab: &str) -> Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        let mut pause = Duration::from_millis(1);
        loop {
            let mut left = None;
            for top in self.of_lab(lab) {
                for path in tree(&top) {
                    kill_members(&path);
                }
                for path in tree(&top) {
                    if let Err(error) = fs::remove_dir(&path)
                        && error.kind() != io::ErrorKind::NotFound
                    {
                        left = Some((path, error));
                    }
                }
            }
            let Some((cgroup, error)) = left else {
                return Ok(());
            };
            if Instant::now() > deadline {
                let pids = members(&cgroup);
                return Err(Error::ProcessesLeft {
                    left: if pids.is_empty() {
                        error.to_string()
                    } else {
                        format!("processes {pids:?}")
                    },
                    cgroup,
                    seconds: TIMEOUT.as_secs(),
                });
            }
            thread::sleep(pause);
            pause = (pause * 2).min(Duration::from_millis(20));
        }
    }

    /// The topmost cgroups of the lab in all hierarchies.
    fn of_lab(&self, lab: &str) -> BTreeSet<PathBuf> {
        let mut found = BTreeSet::new();
        for hierarchy in &self.hierarchies {
            let entries = fs::read_dir(&hierarchy.mount)
                .into_iter()
                .flatten()
                .flatten();
            let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
            let ours = names.filter(|name| is_cgroup_of(lab, name));
            found.extend(ours.map(|name| hierarchy.mount.join(name)));
        }
        found
    }
}

/// Moves the calling process to a cgroup. `cgroup_file` comes from [`Cgroups::cgroup_file`].
pub(crate) fn enter(cgroup_file: impl AsFd) -> Result<()> {
    nix::unistd::write(cgroup_file, b"0")
        .map(drop)
        .map_err(Error::system("enter", "the host's cgroup"))
}

/// Kills the processes of a cgroup, and thaws frozen ones. Without `cgroup.kill` (version 1, or
/// before Linux 5.14), new processes are killed in the next round.
fn kill_members(path: &Path) {
    for (file, value) in [
        ("cgroup.kill", "1"),
        ("cgroup.freeze", "0"),
        ("freezer.state", "THAWED"),
    ] {
        // Each exists on one version only.
        let opened = File::options().write(true).open(path.join(file));
        let _ = opened.and_then(|mut opened| io::Write::write_all(&mut opened, value.as_bytes()));
    }
    for pid in members(path) {
        let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
    }
}

/// The processes of a cgroup, without those of other PID namespaces, which the kernel lists as 0.
fn members(path: &Path) -> Vec<i32> {
    let text = fs::read_to_string(path.join("cgroup.procs")).unwrap_or_default();
    let pids = text.lines().filter_map(|line| line.parse().ok());
    pids.filter(|pid| *pid > 0).collect()
}

/// A cgroup and all cgroups below it, deepest first.
fn tree(path: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(path).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            found.extend(tree(&entry.path()));
        }
    }
    found.push(path.to_owned());
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processes_are_tracked_in_a_hierarchy_without_accounting() {
        fn check(mountinfo: &str, expected: Option<&str>, count: usize) {
            let cgroups = Cgroups::parse(mountinfo);
            let mount = cgroups.tracking().map(|h| h.mount.to_str().unwrap());
            assert_eq!((mount, cgroups.hierarchies.len()), (expected, count));
        }
        const ROOT: &str = "22 1 8:1 / / rw - ext4 /dev/vda rw\n";
        const UNIFIED: &str = "30 22 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw\n";
        const MEMORY: &str = "31 22 0:27 / /cg/memory rw - cgroup cgroup rw,memory\n";
        const CPU: &str = "32 22 0:28 / /cg/cpu rw - cgroup cgroup rw,cpu,cpuacct\n";
        const PIDS: &str = "33 22 0:29 / /cg/pids rw - cgroup cgroup rw,pids\n";
        const SYSTEMD: &str = "34 22 0:30 / /cg/systemd rw - cgroup none rw,name=systemd\n";
        check(ROOT, None, 0);
        check(&[ROOT, UNIFIED].concat(), Some("/sys/fs/cgroup"), 1);
        check(&[MEMORY, UNIFIED].concat(), Some("/sys/fs/cgroup"), 2);
        check(&[MEMORY, CPU].concat(), None, 2);
        check(&[MEMORY, PIDS, CPU].concat(), Some("/cg/pids"), 3);
        check(&[PIDS, SYSTEMD].concat(), Some("/cg/systemd"), 2);
    }
}
