//! The processes, disks and cables of a lab. Nothing here asks the product.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use scenario::{Container, Disk, Link, Node, Overlap, Role, Row, StoredCopy};
use serde_json::Value;
use tests::wait;

use crate::lab::Lab;

/// How long a container may take to append a row. It may be frozen for a snapshot.
const ROW_TIMEOUT: Duration = Duration::from_secs(5);

/// A process on a worker, or in one of its containers.
struct Process {
    pid: i32,
    node: Node,
    /// Its arguments, each followed by a zero byte.
    command: Vec<u8>,
}

impl Process {
    fn path(&self, name: &str) -> PathBuf {
        format!("/proc/{}/{name}", self.pid).into()
    }

    /// Returns what it is, if it is a service that works.
    fn container(&self) -> Option<Container> {
        if self.command != b"/probe\0ledger\0" {
            return None;
        }
        let environment = fs::read_to_string(self.path("environ")).ok()?;
        let who = environment
            .split('\0')
            .find_map(|entry| entry.strip_prefix("WHO="))?;
        Container::parse(who).filter(|container| !container.version.is_broken)
    }
}

impl Lab {
    /// Returns the containers that run, with their hosts.
    pub(crate) fn containers(&self) -> Vec<(Node, Container)> {
        let processes = self.processes().into_iter();
        let found = processes.filter_map(|process| Some((process.node, process.container()?)));
        found.collect()
    }

    fn processes(&self) -> Vec<Process> {
        let prefix = format!("/mini-{}-", self.cluster.lab_name());
        // A process may end while it is read.
        let read = |entry: fs::DirEntry| {
            let pid = entry.file_name().to_str()?.parse().ok()?;
            let cgroups = fs::read_to_string(entry.path().join("cgroup")).ok()?;
            let (_, below) = cgroups.split_once(&prefix)?;
            Some(Process {
                pid,
                node: Node::named(below.split(['/', '\n']).next()?)?,
                command: fs::read(entry.path().join("cmdline")).ok()?,
            })
        };
        let entries = fs::read_dir("/proc").expect("read /proc");
        entries.flatten().filter_map(read).collect()
    }

    /// Gives a row to one container of each volume, and waits until it has taken it.
    pub(crate) fn hand_out_rows(&self, line: usize) {
        let mut served = Vec::new();
        let mut waiting = Vec::new();
        for process in self.processes() {
            let Some(mount) = process.container().and_then(|found| found.mount) else {
                continue;
            };
            let volume = (process.node, mount.volume);
            let draft = process.path("root/dev/row.new");
            let path = process.path("root/dev/row");
            if !served.contains(&volume)
                && fs::write(&draft, format!("{line} {}\n", process.node)).is_ok()
                && fs::rename(&draft, &path).is_ok()
            {
                served.push(volume);
                waiting.push(path);
            }
        }
        wait::within(ROW_TIMEOUT, || {
            waiting.iter().all(|path| !path.exists()).then_some(())
        });
    }

    pub(crate) fn overlaps(&self) -> Vec<Overlap> {
        let text = read_if_there(&self.shared.path().join("overlaps"));
        let parse = |line: &str| {
            let (first, second) = line.split_once(' ')?;
            Some(Overlap {
                first: Container::parse(first)?,
                second: Container::parse(second)?,
            })
        };
        text.lines()
            .map(|line| parse(line).expect("two containers"))
            .collect()
    }

    /// Returns the volumes and copies on the disk of a worker.
    pub(crate) fn copies(&self, node: Node) -> Vec<StoredCopy> {
        let directory = self.data_roots[node.index()].join("volumes");
        // The directory is created with the first volume.
        let entries = fs::read_dir(directory).into_iter().flatten().flatten();
        entries
            .filter_map(|entry| read_copy(&entry.path()))
            .collect()
    }

    pub(crate) fn set_link(&self, node: Node, link: Link) {
        let name = node.to_string();
        let mut state = self.state();
        let before = std::mem::replace(&mut state.links[node.index()], link);
        match (before, link) {
            (_, Link::Off) => self.power_off(node),
            (_, Link::Cut) => drop(self.cluster.lab("partition", &*name).ok()),
            (Link::Off, Link::Up) => {
                // A daemon may refuse to start on a broken disk.
                let started = self.cluster.lab("start", &*name);
                if state.disks[node.index()] == Disk::Good {
                    started.ok();
                }
            }
            (_, Link::Up) => {
                self.cluster.lab("heal", "").ok();
                for other in Node::ALL {
                    if state.links[other.index()] == Link::Cut {
                        self.cluster.lab("partition", other.to_string()).ok();
                    }
                }
            }
        }
    }

    /// Kills everything on a worker but the lab's own processes.
    fn power_off(&self, node: Node) {
        let is_victim = |process: &Process| {
            process.node == node
                && process.pid != self.holders[node.index()]
                && !process.command.is_empty()
                && !process
                    .command
                    .starts_with(tests::images::registry_program().as_bytes())
        };
        self.cluster.lab("kill", node.to_string());
        wait::eventually("the processes of the host have ended", || {
            let victims: Vec<Process> = self.processes().into_iter().filter(is_victim).collect();
            for victim in &victims {
                // It may have ended by itself.
                let _ = kill(Pid::from_raw(victim.pid), Signal::SIGKILL);
            }
            for root in tests::leaks::hierarchies() {
                tests::sweep::thaw(&root.join(format!("mini-{}-{node}", self.cluster.lab_name())));
            }
            victims.is_empty().then_some(())
        });
    }

    /// A read-only disk is a read-only mount over the data root, because a file system with open
    /// files can't be made read-only. So containers that run can still write to their volumes.
    pub(crate) fn set_disk(&self, node: Node, disk: Disk) {
        let mut state = self.state();
        let before = std::mem::replace(&mut state.disks[node.index()], disk);
        let undo = match before {
            Disk::Good => "",
            Disk::Full => "rm $D/filler; mount -o remount,size=16g $D",
            Disk::ReadOnly => "umount --lazy $D",
        };
        let script = match disk {
            Disk::Good => "",
            Disk::Full => {
                "mount -o remount,size=$(($(df -k --output=used $D | tail -1) + 16384))k $D
                 cat /dev/zero >$D/filler || true"
            }
            Disk::ReadOnly => "mount --rbind $D $D; mount -o remount,bind,ro $D",
        };
        let name = node.to_string();
        let script = format!("D=$MINI_DATA_ROOT\n{undo}\n{script}");
        self.cluster.sh(&name, &script).ok();
        if disk == Disk::Good && state.links[node.index()] != Link::Off {
            // As systemd would. It is refused if the daemon runs.
            self.cluster.lab("start", &*name);
        }
    }
}

/// Reads a directory of `volumes/`. Returns `None` for a draft, or if it has just been renamed.
fn read_copy(directory: &Path) -> Option<StoredCopy> {
    let name = directory.file_name()?.to_str()?;
    let parts: Vec<&str> = name.splitn(3, '-').collect();
    let role = match parts.as_slice() {
        ["_replica", _] => Role::Replica,
        ["_snapshot", _, name] => Role::Snapshot((*name).to_owned()),
        ["_staged", _, operation] => Role::Staged((*operation).to_owned()),
        _ if name.starts_with(['.', '_']) => return None,
        _ => Role::Live,
    };
    let record = fs::read(directory.join("volume.json")).ok()?;
    let record: Value = serde_json::from_slice(&record).ok()?;
    let parse = |line: &str| {
        let (line, node) = line.split_once(' ')?;
        Some(Row {
            line: line.parse().ok()?,
            node: Node::named(node)?,
        })
    };
    let rows = read_if_there(&directory.join("_data/rows"));
    Some(StoredCopy {
        volume: record["name"]
            .as_str()
            .expect("a volume has a name")
            .to_owned(),
        role,
        rows: rows.lines().map_while(parse).collect(),
    })
}

/// Reads a file that is created with its first line.
fn read_if_there(path: &Path) -> String {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => String::new(),
        text => text.unwrap_or_else(|error| panic!("read {}: {error}", path.display())),
    }
}
