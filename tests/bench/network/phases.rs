//! Updates and faults under load: how many requests fail.

use std::thread::sleep;
use std::time::{Duration, Instant};

use tests::cluster_with_client::ClusterWithClient;
use tests::generator::{CONNECTIONS, Generator, Manner, Outcome};
use tests::table::{Cell, Table};

use crate::network::column::{COLUMNS, Column, for_so_long, remove, until, until_served};

const NODES: [&str; 3] = ["node1", "node2", "node3"];
const NAME: &str = "web";
/// How often a task is killed.
const KILL: Duration = Duration::from_secs(2);
/// How long a node's gossip is lost.
const GOSSIP: Duration = Duration::from_secs(10);

/// The action of a phase; returns its report, and how many failures are excused.
type Act = fn(&ClusterWithClient, Duration) -> (String, u64);

struct Phase {
    what: &'static str,
    /// How the servers end: see `probe serve`.
    server: &'static str,
    /// How the port is asked, and how the proxy is.
    manners: [Manner; 2],
    /// The phase's length, as a fraction of the time for long phases.
    part: f64,
    act: Act,
}

const PHASES: [Phase; 5] = [
    Phase {
        what: "rolling updates, connections that stay, servers that end well",
        server: "graceful",
        manners: [Manner::Stays, Manner::Stays],
        part: 1.0,
        act: update,
    },
    Phase {
        what: "the same, servers that die at once (port: new connections)",
        server: "abrupt",
        manners: [Manner::New, Manner::Stays],
        part: 1.0,
        act: update,
    },
    Phase {
        what: "10 -> 3 -> 10 tasks; a node drained; a broken update rolled back",
        server: "graceful",
        manners: [Manner::Stays, Manner::Stays],
        part: 0.0,
        act: scale_drain_break,
    },
    Phase {
        what: "kill -9 of a task every 2 s",
        server: "abrupt",
        manners: [Manner::StaysAndTells, Manner::Stays],
        part: 0.5,
        act: kill,
    },
    Phase {
        what: "leader killed; minid of each node killed; gossip lost",
        server: "graceful",
        manners: [Manner::Stays, Manner::Stays],
        part: 0.0,
        act: kill_daemons,
    },
];

/// Every phase in both columns, on three managers.
pub(crate) fn measure() -> Table {
    let mut table = Table::new(
        format!(
            "updates and misfortunes under load: 3 nodes, {CONNECTIONS} clients on all their addresses; failed of all requests"
        ),
        &["phase", "port", "HTTP ingress"],
    );
    let wanted = std::env::var("MINI_BENCH_PHASE").unwrap_or_default();
    let phases = PHASES.iter().filter(|phase| phase.what.contains(&wanted));
    let phases: Vec<&Phase> = phases.collect();
    assert!(
        !phases.is_empty(),
        "MINI_BENCH_PHASE: no phase has `{wanted}` in its name"
    );
    let cluster = ClusterWithClient::start_with_default_timers(3, 0).expect("benchmarks need root");
    for phase in phases {
        let cells = COLUMNS.map(|column| {
            eprintln!("bench: {} ({column:?}) ...", phase.what);
            phase.run(&cluster, column)
        });
        let mut row = vec![Cell::plain(phase.what)];
        row.extend(cells);
        table.push(row);
    }
    table
}

/// How long a long phase takes.
fn long() -> Duration {
    Duration::from_secs(crate::measure::scaled(120) as u64)
}

impl Phase {
    fn run(&self, cluster: &ClusterWithClient, column: Column) -> Cell {
        let flags = format!(
            "--replicas 4 --restart-delay 0s --drain-timeout 3s {}",
            column.published()
        );
        cluster.serve(NAME, self.server, &flags);
        until_served(cluster, column, NAME, 4, &NODES);
        let manner = self.manners[usize::from(column == Column::Http)];
        let generator = Generator::start(cluster, manner, column.port(), &NODES);
        sleep(Duration::from_secs(1));
        let (told, excused) = (self.act)(cluster, long().mul_f64(self.part));
        sleep(Duration::from_secs(1));
        let outcome = generator.end();
        remove(cluster, NAME);
        // Clients don't see what the proxy retries.
        let excused = if column == Column::Http { 0 } else { excused };
        judge(&outcome, &told, excused)
    }
}

fn judge(outcome: &Outcome, told: &str, excused: u64) -> Cell {
    let Outcome {
        requests,
        failed,
        p99_ms,
        reasons,
    } = outcome;
    let why = if reasons.is_empty() {
        String::new()
    } else {
        format!(" ({reasons})")
    };
    let refused = excused > 0 && reasons.contains("refused");
    Cell::limit(
        format!("{failed} of {requests}{why}; {told}; p99 {p99_ms:.0} ms"),
        *failed <= excused && !refused && *requests > 0,
    )
}

/// Version after version, each rolled out to its end.
fn update(cluster: &ClusterWithClient, time: Duration) -> (String, u64) {
    let times = for_so_long(time, |number| {
        cluster
            .on(
                "node1",
                format!("service update -q --env-add VERSION={number} {NAME}"),
            )
            .ok();
    });
    (format!("{times} updates of 4 tasks"), 0)
}

fn scale_drain_break(cluster: &ClusterWithClient, _: Duration) -> (String, u64) {
    for count in [10, 3, 10] {
        cluster
            .on("node1", format!("service scale -q {NAME}={count}"))
            .ok();
    }
    cluster
        .on("node1", "node update --availability drain node2")
        .ok();
    until("node2 has no task any more", || {
        let tasks = cluster.tasks(NAME);
        tasks.len() == 10 && tasks.iter().all(|(node, _)| node != "node2")
    });
    cluster
        .on("node1", "node update --availability active node2")
        .ok();
    cluster.on("node1", format!("service update -q -d --update-failure-action rollback --health-cmd false --health-start-period 100ms --health-retries 1 {NAME}")).ok();
    until("it has rolled back", || {
        let state = cluster.on(
            "node1",
            format!("service inspect -f {{{{.UpdateStatus.State}}}} {NAME}"),
        );
        state.text() == "rollback_completed"
    });
    ("all done".to_owned(), 0)
}

fn kill(cluster: &ClusterWithClient, time: Duration) -> (String, u64) {
    let times = for_so_long(time, |number| {
        let begun = Instant::now();
        let tasks = cluster.tasks(NAME);
        if let Some((node, task)) = tasks.get(number % tasks.len().max(1)) {
            let label = format!("label=mini.task.id={task}");
            let found = cluster
                .on(node, ["ps", "-q", "--no-trunc", "-f", &label])
                .text();
            cluster.on(node, ["kill", "-s", "KILL", &found]);
        }
        sleep(KILL.saturating_sub(begun.elapsed()));
    });
    // Each of the clients has one request on its way at most.
    (format!("{times} killed"), (times * CONNECTIONS) as u64)
}

fn kill_daemons(cluster: &ClusterWithClient, _: Duration) -> (String, u64) {
    let leader = cluster.leader("node1");
    for node in [leader.as_str(), "node1", "node2", "node3"] {
        cluster.lab("kill", [node]).ok();
        sleep(Duration::from_secs(1));
        cluster.lab("start", [node]).ok();
        let asked = if node == "node1" { "node2" } else { "node1" };
        cluster.wait_until_ready(asked, node);
    }
    let address = cluster.address("node3");
    let drop = |part: &str| {
        format!("ip {part} {address} udp dport 7946 drop\nip {part} {address} tcp dport 7946 drop")
    };
    let table = format!(
        "table bridge lost {{\nchain gossip {{\ntype filter hook forward priority -10\n{}\n{}\n}}\n}}",
        drop("saddr"),
        drop("daddr")
    );
    cluster
        .sh("switch", &format!("nft -f - <<'END'\n{table}\nEND"))
        .ok();
    sleep(GOSSIP);
    cluster.sh("switch", "nft delete table bridge lost").ok();
    cluster.wait_until_ready("node1", "node3");
    ("all done".to_owned(), 0)
}
