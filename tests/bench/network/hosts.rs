//! A host with tasks dies: when the others send it nothing any more, when its tasks run elsewhere,
//! and what clients notice.

use std::time::{Duration, Instant};

use tests::cluster_with_client::ClusterWithClient;
use tests::generator::{CONNECTIONS, Generator, Manner};
use tests::table::{Cell, Table};

use crate::measure::Count;
use crate::network::column::{COLUMNS, Column, remove, task_addresses, until, until_served};

const ROUNDS: Count = Count(3);
const NAME: &str = "web";
const TASKS: usize = 4;
const LOST: &str = "node3";
const OTHERS: [&str; 2] = ["node1", "node2"];
/// The timeout for either.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// Seconds until nobody sends anything there.
const OUT: f64 = 2.0;
/// Seconds until all tasks run again: three missed heartbeats, and three seconds to replace them.
const REPLACED: f64 = 15.0 + 3.0;

/// Measures a cluster of one manager and two workers, of which one dies, over and over.
pub(crate) fn measure() -> Table {
    let mut table = Table::new(
        format!("a worker's host dies: silence at once, {ROUNDS} times; the slowest"),
        &[
            "published",
            "out of the others' kernels",
            "replaced",
            "failed of all requests",
        ],
    );
    let cluster = ClusterWithClient::start_with_default_timers(1, 2).expect("benchmarks need root");
    for column in COLUMNS {
        let flags = format!(
            "--replicas {TASKS} --replicas-max-per-node 3 {}",
            column.published()
        );
        cluster.serve(NAME, "graceful", &flags);
        let mut out = 0.0f64;
        let mut replaced = 0.0f64;
        let mut failed = 0;
        let mut requests = 0;
        let mut reasons = Vec::new();
        for _ in 0..ROUNDS.get() {
            until_served(&cluster, column, NAME, TASKS, &["node1", "node2", LOST]);
            spread(&cluster);
            let generator =
                Generator::start(&cluster, Manner::StaysAndTells, column.port(), &OTHERS);
            std::thread::sleep(Duration::from_secs(1));
            let took = lose(&cluster, column);
            out = out.max(took.0);
            replaced = replaced.max(took.1);
            let outcome = generator.end();
            requests += outcome.requests;
            failed += outcome.failed;
            reasons.push(outcome.reasons);
            come_back(&cluster);
        }
        remove(&cluster, NAME);
        reasons.retain(|told| !told.is_empty());
        let told = if reasons.is_empty() {
            String::new()
        } else {
            format!(" ({})", reasons.join("; "))
        };
        // Each client has one request on its way at most.
        let excused = (ROUNDS.get() * CONNECTIONS) as u64;
        table.push(vec![
            Cell::plain(match column {
                Column::Port => "port",
                Column::Http => "HTTP ingress",
            }),
            Cell::limit(format!("{out:.2} s (limit {OUT} s)"), out <= OUT),
            Cell::limit(
                format!("{replaced:.2} s (limit {REPLACED} s)"),
                replaced <= REPLACED,
            ),
            Cell::limit(format!("{failed} of {requests}{told}"), failed <= excused),
        ]);
    }
    table
}

/// Makes sure that the host that will be lost has tasks.
fn spread(cluster: &ClusterWithClient) {
    let has = || cluster.tasks(NAME).iter().any(|(node, _)| node == LOST);
    if !has() {
        cluster
            .on("node1", ["service", "update", "-q", "--force", NAME])
            .ok();
    }
    until("the host that will be lost has tasks", has);
}

/// Seconds until the others' kernels know none of its tasks, and until all run elsewhere.
fn lose(cluster: &ClusterWithClient, column: Column) -> (f64, f64) {
    let gone = task_addresses(cluster, "ingress", NAME, LOST);
    let begun = Instant::now();
    cluster.lab("partition", [LOST]).ok();
    let ends = format!(
        "minictl ps -q | xargs -r minictl kill -s KILL; ss -Hltnp sport = :{} | sed -n 's/.*pid=\\([0-9]*\\).*/\\1/p' | xargs -r kill -9",
        column.port()
    );
    cluster.lab("kill", [LOST]).ok();
    cluster.sh(LOST, &ends).ok();
    let leads_there = |node: &str| {
        let map = cluster
            .sh(node, "nft list map ip mini-cluster backends")
            .stdout;
        gone.iter()
            .any(|address| map.split([' ', ',', '\n']).any(|word| word == address))
    };
    let mut out = None;
    let mut replaced = None;
    // Without a pause: what is measured is not much longer than a look at it.
    while (out.is_none() || replaced.is_none()) && begun.elapsed() < WAIT_TIMEOUT {
        if out.is_none() && !OTHERS.iter().any(|node| leads_there(node)) {
            out = Some(begun.elapsed().as_secs_f64());
        }
        let tasks = cluster.tasks(NAME);
        let elsewhere = tasks.len() == TASKS && tasks.iter().all(|(node, _)| node != LOST);
        if replaced.is_none() && elsewhere {
            replaced = Some(begun.elapsed().as_secs_f64());
        }
    }
    (
        out.unwrap_or(f64::INFINITY),
        replaced.unwrap_or(f64::INFINITY),
    )
}

fn come_back(cluster: &ClusterWithClient) {
    cluster
        .sh(LOST, "nft flush ruleset; ip link del mini-vx")
        .ok();
    cluster.lab("heal", [""; 0]).ok();
    cluster.lab("start", [LOST]).ok();
    cluster.wait_until_ready("node1", LOST);
    cluster
        .on("node1", ["service", "update", "-q", "--force", NAME])
        .ok();
}
