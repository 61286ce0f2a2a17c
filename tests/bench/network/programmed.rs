//! How long one change of endpoints takes to be in the kernels of all nodes.

use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use tests::cluster_with_client::ClusterWithClient;
use tests::table::{Cell, Table};

use crate::measure::Count;
use crate::network::column::{Column, until_served};

const ROUNDS: Count = Count(100);
const NODES: [&str; 3] = ["node1", "node2", "node3"];
const NAME: &str = "web";
const TASKS: usize = 3;
/// The limit for the 99th percentile, in milliseconds.
const LIMIT: f64 = 120.0;
/// The goal for the 99th percentile, in milliseconds.
const GOAL: f64 = 20.0;
/// How long a change may take to be seen at all.
const WAIT_TIMEOUT: Duration = Duration::from_secs(10);
/// Until whatever follows a change is over.
const QUIET: Duration = Duration::from_millis(300);

/// What the kernels tell: the number of the node that has taken a backend out, and when.
struct Kernels {
    monitors: Vec<Child>,
    told: Receiver<(usize, Instant)>,
}

impl Kernels {
    fn watch(cluster: &ClusterWithClient) -> Kernels {
        let (tell, told) = channel();
        let start = |(number, node): (usize, &&str)| {
            let mut command = cluster.command(node, "nft");
            command.args(["monitor", "elements"]);
            let mut child = command.stdout(Stdio::piped()).spawn().expect("nft starts");
            let lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
            let tell: Sender<(usize, Instant)> = tell.clone();
            std::thread::spawn(move || {
                for line in lines.map_while(Result::ok) {
                    if line.starts_with("delete element ip mini-cluster targets") {
                        let _ = tell.send((number, Instant::now()));
                    }
                }
            });
            child
        };
        let monitors = NODES.iter().enumerate().map(start).collect();
        Kernels { monitors, told }
    }

    /// Discards events until it is quiet.
    fn settle(&self) {
        while self.told.recv_timeout(QUIET).is_ok() {}
    }

    /// Milliseconds from the first kernel that takes something out to the last.
    fn spread(&self) -> f64 {
        let mut first: [Option<Instant>; NODES.len()] = [None; NODES.len()];
        while first.iter().any(Option::is_none) {
            let told = self.told.recv_timeout(WAIT_TIMEOUT);
            let (number, at) = told.expect("every kernel is told");
            first[number].get_or_insert(at);
        }
        let all = || first.iter().flatten();
        let from = all().min().expect("one");
        let to = all().max().expect("one");
        (*to - *from).as_secs_f64() * 1e3
    }
}

impl Drop for Kernels {
    fn drop(&mut self) {
        for monitor in &mut self.monitors {
            let _ = monitor.kill();
            let _ = monitor.wait();
        }
    }
}

/// Takes a surplus task out, over and over, and measures the time from the first node's kernel
/// knowing of it to the last one's.
pub(crate) fn measure() -> Table {
    let cluster = ClusterWithClient::start_with_default_timers(1, 2).expect("benchmarks need root");
    let flags = format!(
        "--replicas {TASKS} --drain-timeout 1s {}",
        Column::Port.published()
    );
    cluster.serve(NAME, "abrupt", &flags);
    until_served(&cluster, Column::Port, NAME, TASKS, &NODES);
    let kernels = Kernels::watch(&cluster);
    let mut took = Vec::new();
    for _ in 0..ROUNDS.get() {
        cluster
            .on("node1", format!("service scale -q {NAME}={}", TASKS + 1))
            .ok();
        kernels.settle();
        cluster
            .on("node1", format!("service scale -q -d {NAME}={TASKS}"))
            .ok();
        took.push(kernels.spread());
        until_served(&cluster, Column::Port, NAME, TASKS, &[]);
    }
    took.sort_by(f64::total_cmp);
    let at = |part: f64| took[((took.len() - 1) as f64 * part).round() as usize];
    let p50 = at(0.5);
    let p99 = at(0.99);
    let mut table = Table::new(
        format!(
            "one endpoint taken out, {ROUNDS} times: from the first kernel of 3 nodes to the last, by way of the managers' log"
        ),
        &["p50", "p99"],
    );
    table.push(vec![
        Cell::plain(format!("{p50:.1} ms")),
        Cell::limit(
            format!("{p99:.1} ms (limit {LIMIT} ms, goal {GOAL} ms)"),
            p99 < LIMIT,
        ),
    ]);
    table
}
