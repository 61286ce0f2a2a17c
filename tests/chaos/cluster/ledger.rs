//! Services that get numbered rows all the time, and must keep every row that they acknowledged.

use std::collections::BTreeSet;

use tests::cluster_registry::BUSYBOX;
use tests::{Cluster, Running};

use super::NETWORK;

/// The names of the services, and where each keeps its rows.
const MOUNTS: [(&str, &str); 3] = [
    ("rows-named", "source=rows"),
    ("rows-anonymous", "type=volume"),
    ("rows-bind", "type=bind,source=/srv"),
];

/// Appends rows to the service `$0`, and prints the number of each that was acknowledged.
const WRITER: &str = r#"
while sleep 0.5; do
    row=$((${row:-0} + 1))
    timeout 5 minictl service exec "$0" sh -c "echo $row >>/data/rows" </dev/null >&2 && echo "$row"
done"#;

/// A service with one replica, and the client that writes to it.
pub(super) struct Ledger {
    pub(super) name: &'static str,
    /// The node that has its rows.
    pub(super) node: String,
    writer: Running,
}

impl Ledger {
    /// Starts one for each kind of mount, on these workers. Each of them gets a `/srv` of its own.
    /// All services mount it, so that a drain doesn't move them.
    pub(super) fn start_all(cluster: &Cluster, workers: &[String]) -> Vec<Ledger> {
        for worker in workers {
            cluster.sh(worker, "mount -t tmpfs tmpfs /srv").ok();
        }
        let start = |(name, mount): (&'static str, &str)| {
            let flags = format!(
                "--network {NETWORK} --constraint node.role==worker --mount type=bind,source=/srv,target=/srv --restart-delay 0s --update-monitor 100ms --mount {mount},target=/data"
            );
            let create =
                format!("service create -q --name {name} {flags} --init {BUSYBOX} sleep 1000000");
            cluster.on("node1", create).ok();
            cluster
                .on("node1", ["service", "exec", name, "touch", "/data/rows"])
                .ok();
            let node = cluster.on("node1", ["service", "ps", "--format", "{{.Node}}", name]);
            let mut command = cluster.command("node1", "sh");
            command.args(["-c", WRITER, name]);
            Ledger {
                name,
                node: node.ok().text(),
                writer: Running::start(command),
            }
        };
        MOUNTS.map(start).into()
    }

    /// The numbers of the rows that were acknowledged.
    pub(super) fn acknowledged(&self) -> BTreeSet<String> {
        self.writer.stdout().lines().map(str::to_owned).collect()
    }

    /// What is wrong with the rows, or with what `why` says about a service that has them all.
    pub(super) fn fault(&self, cluster: &Cluster) -> Option<String> {
        let name = self.name;
        let acknowledged = self.acknowledged();
        let read = cluster.on("node1", ["service", "exec", name, "cat", "/data/rows"]);
        if read.code != 0 {
            return Some(format!("the rows of {name} can't be read: {}", read.stderr));
        }
        let stored: BTreeSet<_> = read.lines().into_iter().collect();
        let missing = acknowledged.difference(&stored).count();
        if missing > 0 || acknowledged.is_empty() {
            let all = acknowledged.len();
            return Some(format!("{name} lacks {missing} of {all} rows"));
        }
        let why = cluster.on("node1", ["why", name]).stdout;
        (!why.contains("no problem")).then(|| format!("{name} works, but: {why}"))
    }

    /// Whether `why`, `doctor` and the dashboard all say that it waits.
    pub(super) fn is_reported_as_waiting(&self, cluster: &Cluster) -> bool {
        let words = format!("{}.1 is waiting: its data", self.name);
        let commands = [&format!("why {}", self.name), "doctor", "ui"];
        let says = |command| cluster.on("node1", command).stdout.contains(&words);
        commands.into_iter().all(says)
    }
}
