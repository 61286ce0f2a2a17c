//! Finds what a test leaves on its host: mounts, links, cgroups, processes and files.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use testkit::wait;

use crate::namespaces::Namespaces;

/// Where the resources of a host are.
#[derive(Debug)]
pub struct HostResources<'a> {
    /// The host's namespaces.
    pub namespaces: &'a Namespaces,
    /// The parent cgroup of all its containers.
    pub cgroup_parent: &'a str,
    /// The directory that contains all files of the host.
    pub directory: &'a Path,
    /// The data root.
    pub data: PathBuf,
    /// The run root.
    pub run: PathBuf,
    /// Processes of the test itself, which are not leaks.
    pub ignored: Vec<i32>,
}

/// What was found, one line for each resource.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Leaks(BTreeSet<String>);

impl Leaks {
    /// Lists all resources of the host.
    pub fn find(resources: &HostResources<'_>) -> Leaks {
        let mut found = BTreeSet::new();
        found.extend(mounts(resources));
        found.extend(network(resources));
        found.extend(
            resources
                .cgroups()
                .iter()
                .map(|path| format!("cgroup {}", path.display())),
        );
        found.extend(
            resources
                .processes()
                .into_iter()
                .map(|pid| format!("process {pid}: {}", title(pid))),
        );
        found.extend(files(resources));
        Leaks(found)
    }

    /// What was added since `before`.
    pub fn since(&self, before: &Leaks) -> Vec<String> {
        self.0.difference(&before.0).cloned().collect()
    }
}

impl HostResources<'_> {
    /// Lists all processes in the host's network namespace or cgroups.
    pub fn processes(&self) -> Vec<i32> {
        let own = i32::try_from(std::process::id()).expect("a process id is small");
        let mut found = Vec::new();
        for entry in fs::read_dir("/proc").expect("/proc").flatten() {
            let Ok(pid) = entry.file_name().to_string_lossy().parse::<i32>() else {
                continue;
            };
            if pid == own || self.ignored.contains(&pid) || is_zombie(pid) {
                continue;
            }
            let groups = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
            let under = format!(":{}/", self.cgroup_parent);
            if self.namespaces.contains(pid) || groups.lines().any(|line| line.contains(&under)) {
                found.push(pid);
            }
        }
        found
    }

    /// Cgroups below the host's parent cgroup, deepest first.
    pub fn cgroups(&self) -> Vec<PathBuf> {
        let mut found = Vec::new();
        for root in hierarchies() {
            below(
                &root.join(self.cgroup_parent.trim_start_matches('/')),
                &mut found,
            );
        }
        // Like the parent, the cgroup with the limit on all containers stays.
        found.retain(|path| !path.ends_with("containers"));
        found
    }

    /// Kills every process of the host and waits until they are gone.
    pub fn kill_everything(&self) {
        wait::within(Duration::from_secs(10), || {
            let left = self.processes();
            for pid in &left {
                // SAFETY: kill has no memory effects; the process was just seen in a namespace or
                // cgroup that only this test has.
                unsafe { libc::kill(*pid, libc::SIGKILL) };
            }
            left.is_empty().then_some(())
        });
    }

    /// Removes the host's cgroups, including the parent.
    pub fn remove_cgroups(&self) {
        for root in hierarchies() {
            let parent = root.join(self.cgroup_parent.trim_start_matches('/'));
            if !parent.exists() {
                continue;
            }
            let mut all = Vec::new();
            below(&parent, &mut all);
            all.push(parent);
            for directory in all {
                let _ = fs::write(directory.join("freezer.state"), "THAWED");
                wait::within(Duration::from_secs(5), || {
                    (fs::remove_dir(&directory).is_ok() || !directory.exists()).then_some(())
                });
            }
        }
    }
}

/// Where the hierarchies of cgroups are mounted.
pub fn hierarchies() -> Vec<PathBuf> {
    cgroup_mounts()
        .into_iter()
        .map(|mount| mount.root)
        .collect()
}

/// A mounted hierarchy of cgroups.
#[derive(Debug)]
pub struct CgroupMount {
    /// The mount point.
    pub root: PathBuf,
    /// The type of the file system: `cgroup` or `cgroup2`.
    pub kind: String,
    /// The options of the file system, which name its controllers.
    pub options: String,
}

/// Reads them from `mountinfo`; see proc(5).
pub fn cgroup_mounts() -> Vec<CgroupMount> {
    let parse = |line: &str| {
        let (left, right) = line.split_once(" - ")?;
        let mut words = right.split(' ').map(str::to_owned);
        Some(CgroupMount {
            root: left.split(' ').nth(4)?.into(),
            kind: words.next().filter(|kind| kind.starts_with("cgroup"))?,
            options: words.nth(1)?,
        })
    };
    let mounts = fs::read_to_string("/proc/self/mountinfo").expect("the mounts");
    mounts.lines().filter_map(parse).collect()
}

/// Adds the directories below `directory`, deepest first.
pub(crate) fn below(directory: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            below(&entry.path(), found);
            found.push(entry.path());
        }
    }
}

/// Mounts in the host's namespace, and mounts of the machine below the host's directory.
fn mounts(resources: &HostResources<'_>) -> Vec<String> {
    let own = resources
        .namespaces
        .enter(|| fs::read_to_string("/proc/thread-self/mountinfo").expect("mounts of the host"));
    let target = |line: &str| line.split(' ').nth(4).unwrap_or_default().to_owned();
    let mut found: Vec<String> = own
        .lines()
        .map(|line| format!("mount {}", target(line)))
        .collect();
    let machine = fs::read_to_string("/proc/self/mountinfo").expect("mounts of the machine");
    let directory = resources.directory.display().to_string();
    found.extend(
        machine
            .lines()
            .filter(|line| line.contains(&directory))
            .map(|line| format!("machine's mount {}", target(line))),
    );
    found
}

fn network(resources: &HostResources<'_>) -> Vec<String> {
    let print = |program: &str, arguments: &[&str]| {
        let output = Command::new(program).args(arguments).output();
        output
            .map(|output| String::from_utf8_lossy(&output.stdout).into_owned())
            .unwrap_or_default()
    };
    let (links, tables) = resources.namespaces.enter(|| {
        (
            print("ip", &["-o", "link"]),
            print("nft", &["list", "tables"]),
        )
    });
    let name = |line: &str| line.split(": ").nth(1).unwrap_or_default().to_owned();
    let mut found: Vec<String> = links
        .lines()
        .map(|line| format!("link {}", name(line)))
        .collect();
    found.extend(tables.lines().map(|line| format!("nft {line}")));
    found
}

/// Files that belong to a container or to an unfinished operation. Images, volumes and networks may
/// stay.
pub(crate) fn files(resources: &HostResources<'_>) -> Vec<String> {
    let mut found = temporary_files(resources);
    for directory in ["containers", "forwarded-logs", "names", "images/active"] {
        entries(&resources.data, directory, &mut found);
    }
    let run = [
        "containers",
        "operations",
        "unsaved-states",
        "restarts",
        "runtime",
        "network/endpoints",
        "network/netns",
        "network/lingering",
        "network/namespaces",
    ];
    for directory in run {
        entries(&resources.run, directory, &mut found);
    }
    // Each network has a directory with one file per address, and `last`, which only speeds up the
    // next search.
    for network in fs::read_dir(resources.run.join("network/leases"))
        .into_iter()
        .flatten()
        .flatten()
    {
        let directory = Path::new("network/leases").join(network.file_name());
        entries(&resources.run, &directory, &mut found);
    }
    found.retain(|file| !file.starts_with("file network/leases/") || !file.ends_with("/last"));
    found
}

/// Files that exist only while a process builds, pulls, loads or removes something.
pub(crate) fn temporary_files(resources: &HostResources<'_>) -> Vec<String> {
    let mut found = Vec::new();
    entries(&resources.data, "volumes", &mut found);
    found.retain(|file| file.starts_with("file volumes/."));
    for directory in ["staging", "ingest", "trash", "leases"] {
        entries(
            &resources.data,
            Path::new("images").join(directory),
            &mut found,
        );
    }
    for root in [&resources.data, &resources.run] {
        entries(root, "workspaces", &mut found);
    }
    found
}

fn entries(root: &Path, directory: impl AsRef<Path>, found: &mut Vec<String>) {
    let directory = directory.as_ref();
    for entry in fs::read_dir(root.join(directory))
        .into_iter()
        .flatten()
        .flatten()
    {
        found.push(format!(
            "file {}/{}",
            directory.display(),
            entry.file_name().to_string_lossy()
        ));
    }
}

/// Whether a process has ended. It may have been reaped already.
pub(crate) fn is_zombie(pid: i32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit_once(") ")
        .is_none_or(|(_, rest)| rest.starts_with('Z'))
}

fn title(pid: i32) -> String {
    let line = fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    line.replace('\0', " ").trim().to_owned()
}
