//! A cluster for one test: a lab of `minictl lab` on the test's [`Host`], with a real daemon on
//! each of its hosts.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use serde_json::Value;
use testkit::wait;

use crate::args::Args;
use crate::command::{Output, Running};
use crate::host::{Host, binary};
use crate::leaks::hierarchies;
use crate::registry::Registry;

/// Raft's timers in tests. With the defaults, a busy machine has elections all the time.
const SLOW_TIMERS: [&str; 4] = ["--heartbeat", "150ms", "--election", "750ms"];

/// The gossip interval in tests. With the default, gossip would suspect nodes that only wait for a
/// processor.
const SLOW_GOSSIP: &str = "1s";

/// A running lab. Dropping it removes the lab, and fails if anything is left behind.
#[derive(Debug)]
pub struct Cluster {
    host: Host,
    name: String,
    /// Stopped before the lab is removed.
    pub(crate) registries: Vec<Registry>,
}

impl Cluster {
    /// Starts a cluster and waits until all nodes are ready. `node1` and the next ones are
    /// managers, the last ones workers. `None` if skipped.
    pub fn start(managers: usize, workers: usize) -> Option<Cluster> {
        Cluster::up(managers, workers, &[])
    }

    /// Starts a cluster like [`Cluster::start`], with the timers that users have, for tests in
    /// which these are the subject.
    pub fn start_with_default_timers(managers: usize, workers: usize) -> Option<Cluster> {
        Some(Cluster::up_on(Host::start()?, managers, workers, &[]))
    }

    /// Starts a cluster like [`Cluster::start`], with hosts in this subnet.
    pub fn start_in_subnet(subnet: &str, managers: usize, workers: usize) -> Option<Cluster> {
        Cluster::up(managers, workers, &["--subnet", subnet])
    }

    /// Starts hosts whose daemons have not joined a cluster.
    pub fn unjoined_hosts(count: usize) -> Option<Cluster> {
        Some(Cluster::up_on(Host::start()?, count, 0, &["--no-cluster"]))
    }

    /// Starts a cluster like [`Cluster::start`], with further options for the daemon of one node.
    pub fn start_with_options(
        managers: usize,
        workers: usize,
        node: &str,
        options: &str,
    ) -> Option<Cluster> {
        let host = Host::start()?;
        let minid = program("minid");
        let script = format!(
            "#!/bin/sh\ncase \"$*\" in *' --name {node}') set -- \"$@\" {options} ;; esac\nexec '{minid}' \"$@\"\n"
        );
        let path = host.write_file("minid", script);
        fs::set_permissions(&path, Permissions::from_mode(0o755)).expect("a script that runs");
        let path = path.display().to_string();
        Some(Cluster::up_slowly(
            host,
            managers,
            workers,
            &["--minid", &path],
        ))
    }

    fn up(managers: usize, workers: usize, more: &[&str]) -> Option<Cluster> {
        Some(Cluster::up_slowly(Host::start()?, managers, workers, more))
    }

    fn up_slowly(mut host: Host, managers: usize, workers: usize, more: &[&str]) -> Cluster {
        host.set_env("MINID_GOSSIP_INTERVAL", SLOW_GOSSIP);
        let timers: &[&str] = if managers > 1 { &SLOW_TIMERS } else { &[] };
        Cluster::up_on(host, managers, workers, &[more, timers].concat())
    }

    /// Starts a cluster on this host, with more options for `minictl lab up`.
    pub fn up_on(mut host: Host, managers: usize, workers: usize, more: &[&str]) -> Cluster {
        let name = host.cgroup_parent().trim_start_matches("/mini-").to_owned();
        host.set_env("MINI_LAB_ROOT", host.path("labs").display().to_string());
        let cluster = Cluster {
            host,
            name,
            registries: Vec::new(),
        };
        let managers = managers.to_string();
        let workers = workers.to_string();
        let mut words = vec!["--managers", &managers, "--workers", &workers];
        words.extend(more);
        cluster.lab("up", words).ok();
        cluster
    }

    /// The host that the lab is on.
    pub fn host(&self) -> &Host {
        &self.host
    }

    /// Runs `minictl lab VERB` for this lab.
    #[track_caller]
    pub fn lab(&self, verb: &str, words: impl Args) -> Output {
        let mut line = vec!["lab".to_owned(), verb.to_owned()];
        line.extend(["--name".to_owned(), self.name.clone()]);
        line.extend(words.args());
        self.host.minictl(line)
    }

    /// Runs `minictl` on a node.
    #[track_caller]
    pub fn on(&self, node: &str, words: impl Args) -> Output {
        let mut line = vec![node.to_owned(), "--".to_owned(), "minictl".to_owned()];
        line.extend(words.args());
        self.lab("exec", line)
    }

    /// Runs a shell script on a node.
    #[track_caller]
    pub fn sh(&self, node: &str, script: &str) -> Output {
        self.lab("exec", [node, "--", "sh", "-ec", script])
    }

    /// Replaces an address of a node's host.
    #[track_caller]
    pub fn change_address(&self, node: &str, old: &str, new: &str) {
        // Remove the old one first: the kernel removes all addresses of a subnet together with its
        // first one.
        let script = format!("ip addr del {old}/24 dev eth0; ip addr add {new}/24 dev eth0");
        self.sh(node, &script).ok();
    }

    /// Kills a worker's daemon, calls `meanwhile`, and starts the daemon again. `node1` must be the
    /// only manager. It is paused for that time, so that it doesn't notice.
    #[track_caller]
    pub fn restart_unnoticed(&self, worker: &str, meanwhile: impl FnOnce()) {
        self.lab("pause", "node1").ok();
        self.lab("kill", [worker]).ok();
        meanwhile();
        self.lab("start", [worker]).ok();
        self.lab("unpause", "node1").ok();
    }

    /// Ends the daemon and the containers of a node without a word to the cluster.
    #[track_caller]
    pub fn lose(&self, node: &str) {
        self.lab("kill", [node]).ok();
        self.sh(node, "minictl ps -aq | xargs -r minictl rm -f")
            .ok();
    }

    /// The lab's name.
    pub fn lab_name(&self) -> &str {
        &self.name
    }

    /// A command that starts `program` on a node.
    pub fn command(&self, node: &str, program: &str) -> Command {
        let mut command = self.host.command(binary("minictl"));
        command.args(["lab", "exec", "--name", &self.name, node, "--", program]);
        command
    }

    /// Starts `minictl` on a node, in the background.
    #[track_caller]
    pub fn spawn(&self, node: &str, words: impl Args) -> Running {
        let mut command = self.command(node, "minictl");
        command.args(words.args());
        Running::start(command)
    }

    /// Creates a config of this name on a node.
    #[track_caller]
    pub fn create_config(&self, node: &str, config: &str) -> Output {
        self.sh(
            node,
            &format!("echo {config} | minictl config create {config} -"),
        )
    }

    /// The names of all configs, as seen by this node.
    #[track_caller]
    pub fn configs(&self, node: &str) -> Vec<String> {
        self.on(node, ["config", "ls", "--format", "{{.Name}}"])
            .ok()
            .lines()
    }

    /// The log of a node's daemon.
    pub fn log(&self, node: &str) -> String {
        let path = self.host.path("labs").join(&self.name).join(node);
        fs::read_to_string(path.join("minid.log")).unwrap_or_default()
    }

    /// The process ID of a node's daemon.
    #[track_caller]
    pub fn pid(&self, node: &str) -> i32 {
        let all = self.lab("ls", [""; 0]).ok();
        let found = all.lines().into_iter().find_map(|line| {
            let mut words = line.split_whitespace().map(str::to_owned);
            (words.next()? == node).then(|| words.nth(2)?.parse().ok())?
        });
        found.unwrap_or_else(|| panic!("{node} should have a process: {all}"))
    }

    /// The output of `node ls` on the node `asked`, one JSON object for each node; empty if the
    /// command fails.
    #[track_caller]
    pub fn nodes(&self, asked: &str) -> Vec<Value> {
        let told = self.on(asked, ["node", "ls", "--format", "{{json .}}"]);
        let lines = told.lines();
        lines
            .iter()
            .filter_map(|line| serde_json::from_str(line).ok())
            .collect()
    }

    /// Returns one column of `node ls` for a node, such as `Status` or `ManagerStatus`.
    #[track_caller]
    pub fn node_field(&self, asked: &str, node: &str, column: &str) -> String {
        let nodes = self.nodes(asked);
        let found = nodes.iter().find(|told| told["Hostname"] == node);
        found
            .and_then(|told| told[column].as_str())
            .unwrap_or_default()
            .to_owned()
    }

    /// Waits until the node `asked` knows a leader, and returns the leader's name.
    #[track_caller]
    pub fn leader(&self, asked: &str) -> String {
        self.eventually(&format!("{asked} knows a leader"), || {
            let nodes = self.nodes(asked);
            let leader = nodes
                .iter()
                .find(|told| told["ManagerStatus"] == "Leader")?;
            Some(leader["Hostname"].as_str()?.to_owned())
        })
    }

    /// Waits until the node `asked` reports `node` as ready and, if it is a manager, as reachable.
    #[track_caller]
    pub fn wait_until_ready(&self, asked: &str, node: &str) {
        self.eventually(&format!("{asked} knows {node} as ready"), || {
            let nodes = self.nodes(asked);
            let told = nodes.iter().find(|told| told["Hostname"] == node)?;
            let reached = told["ManagerStatus"] != "Unreachable";
            (told["Status"] == "Ready" && reached).then_some(())
        });
    }

    /// Waits until `cluster status` on a node has this text. On a busy machine, there may be an
    /// election at any time.
    #[track_caller]
    pub fn wait_for_status(&self, asked: &str, text: &str) {
        self.eventually(&format!("the status on {asked} has {text:?}"), || {
            self.on(asked, "cluster status")
                .stdout
                .contains(text)
                .then_some(())
        });
    }

    /// Calls `probe` until it returns a value. Panics with the daemons' logs if it never does.
    #[track_caller]
    pub fn eventually<T>(&self, what: &str, probe: impl FnMut() -> Option<T>) -> T {
        match wait::until(probe) {
            Some(found) => found,
            None => panic!("timed out: {what}\n{}", self.diagnostics()),
        }
    }

    /// Asserts a condition. Panics with the daemons' logs if it is false.
    #[track_caller]
    pub fn check(&self, what: &str, is_so: bool) {
        assert!(is_so, "{what}\n{}", self.diagnostics());
    }

    /// The logs of all daemons.
    fn logs(&self) -> String {
        let labs = self.host.path("labs").join(&self.name);
        let nodes = fs::read_dir(labs).into_iter().flatten().flatten();
        let mut logs: Vec<String> = nodes
            .map(|node| node.file_name().to_string_lossy().into_owned())
            .map(|node| format!("--- {node}\n{}", self.log(&node)))
            .collect();
        logs.sort();
        logs.join("\n")
    }

    /// The logs of all daemons, and the state and events of the cluster.
    fn diagnostics(&self) -> String {
        let asked = [
            "minictl node ls",
            "minictl service ls",
            "minictl service ps --no-trunc $(minictl service ls -q)",
            "timeout 2 minictl events --since 1 --filter type=task --filter type=service --filter type=node",
        ];
        let told = asked.map(|line| {
            let done = self.sh("node1", &format!("{line} 2>&1 || true"));
            format!("--- {line}\n{}", done.stdout)
        });
        format!("{}\n{}", self.logs(), told.join("\n"))
    }

    /// Lists all processes and cgroups of the lab on this machine.
    fn leftovers(&self) -> Vec<String> {
        let prefix = format!("mini-{}-", self.name);
        let mut found = Vec::new();
        for root in hierarchies() {
            let entries = fs::read_dir(&root).into_iter().flatten().flatten();
            let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
            let own = names.filter(|name| name.starts_with(&prefix));
            found.extend(own.map(|name| format!("cgroup {}/{name}", root.display())));
        }
        let directory = self.host.directory().display().to_string();
        for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
            let line = fs::read(entry.path().join("cmdline")).unwrap_or_default();
            let line = String::from_utf8_lossy(&line).replace('\0', " ");
            if line.contains(&directory) {
                found.push(format!("process {:?} {line}", entry.file_name()));
            }
        }
        found
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.registries.clear();
        let down = self.lab("down", [""; 0]);
        if std::thread::panicking() {
            return;
        }
        down.ok();
        let mut left = Vec::new();
        wait::until(|| {
            left = self.leftovers();
            left.is_empty().then_some(())
        });
        let labs = fs::read_dir(self.host.path("labs")).into_iter().flatten();
        left.extend(
            labs.flatten()
                .map(|lab| format!("file {}", lab.path().display())),
        );
        assert!(
            left.is_empty(),
            "left behind by the lab:\n  {}",
            left.join("\n  ")
        );
    }
}

/// Starts a [`Cluster`]. If the machine can't have one, the test is skipped.
#[macro_export]
macro_rules! cluster {
    ($managers:expr, $workers:expr) => {
        match $crate::Cluster::start($managers, $workers) {
            Some(cluster) => cluster,
            None => return,
        }
    };
}

/// The path of a program in `MINI_BIN_DIR`, as text.
pub fn program(name: &str) -> String {
    binary(name).display().to_string()
}
