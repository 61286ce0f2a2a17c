//! Removes what killed tests left behind. Its names contain the process ID of the test.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use testkit::wait;

use crate::leaks::{below, hierarchies};

/// Prefix of every directory and cgroup of a test. The process ID of the test follows.
pub const PREFIX: &str = "mini-test-";

/// Removes the directories, processes and cgroups of tests whose process has ended.
pub fn sweep() {
    for directory in [std::env::temp_dir()].into_iter().chain(hierarchies()) {
        for name in names(&directory) {
            end_processes_of(&directory.join(&name).display().to_string());
            remove(&name);
        }
    }
}

/// Removes the temporary directory and the cgroups of this name, and the processes in these.
pub fn remove(name: &str) {
    for root in hierarchies() {
        thaw(&root.join(name));
        for group in tree(&root.join(name)) {
            end_members_of(&group);
            // A cgroup is busy until its killed processes have ended.
            wait::within(Duration::from_secs(2), || match fs::remove_dir(&group) {
                Err(error) if error.kind() == ErrorKind::ResourceBusy => None,
                _ => Some(()),
            });
        }
    }

    let _ = fs::remove_dir_all(std::env::temp_dir().join(name));
}

/// Thaws a cgroup of v1, and all below it.
pub fn thaw(top: &Path) {
    for group in tree(top) {
        let _ = fs::write(group.join("freezer.state"), "THAWED");
    }
}

/// A cgroup and all below it, deepest first.
fn tree(top: &Path) -> Vec<PathBuf> {
    let mut groups = Vec::new();
    below(top, &mut groups);
    groups.push(top.to_owned());
    groups
}

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    names
        .filter(|name| {
            let pid = name
                .strip_prefix(PREFIX)
                .and_then(|rest| rest.split('-').next());
            pid.is_some_and(|pid| {
                pid.parse::<u32>().is_ok() && !Path::new("/proc").join(pid).exists()
            })
        })
        .collect()
}

/// Kills processes whose command line contains `path`.
fn end_processes_of(path: &str) {
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let line = fs::read(entry.path().join("cmdline")).unwrap_or_default();
        if String::from_utf8_lossy(&line).contains(path) {
            kill(&entry.file_name().to_string_lossy());
        }
    }
}

fn end_members_of(group: &Path) {
    let members = fs::read_to_string(group.join("cgroup.procs")).unwrap_or_default();
    members.lines().for_each(kill);
}

fn kill(pid: &str) {
    if let Ok(pid @ 1..) = pid.parse::<i32>() {
        // SAFETY: kill has no memory effects; the process was just seen to belong to a test that is
        // gone.
        unsafe { libc::kill(pid, libc::SIGKILL) };
    }
}
