//! What a cluster does in an hour in which nothing happens but the loss of packets.

use std::thread::sleep;
use std::time::Duration;

use tests::{Cluster, Running};

use super::latency::with_shop;
use super::links::{Links, NODES};
use crate::measure::Count;
use crate::row::Bound::Below;
use crate::row::{Bar, Row};

const SECONDS: Count = Count(3600);

/// The time for the nodes to measure their round trips and to finish the deployment.
const SETTLE_SECONDS: Count = Count(30);

pub(super) fn rows() -> Vec<Row> {
    let cluster = with_shop(Links::CitiesWithLoss);
    sleep(Duration::from_secs(SETTLE_SECONDS.get() as u64));
    let monitors = NODES.map(|node| {
        let mut command = cluster.command(node, "nft");
        command.arg("monitor");
        Running::start(command)
    });
    let rewrites = || -> usize {
        let count = |monitor: &Running| monitor.stdout().matches("# new generation").count();
        monitors.iter().map(count).sum()
    };
    let first_term = term(&cluster);
    let earlier_suspicions = suspicions(&cluster);
    sleep(Duration::from_secs(SECONDS.get() as u64));
    let counts = [
        ("elections", term(&cluster) - first_term),
        ("suspicions", suspicions(&cluster) - earlier_suspicions),
        ("changes of nftables", rewrites()),
    ];

    // A count of zero means something only if these events are noticed.
    let before = (rewrites(), suspicions(&cluster));
    cluster.lab("partition", "node2").ok();
    cluster.eventually("a lost node is counted", || {
        (rewrites() > before.0 && suspicions(&cluster) > before.1).then_some(())
    });

    let row = |(what, count): (&str, usize)| Row {
        work: format!("{what} on three nodes with loss"),
        rounds: format!("{SECONDS} s"),
        ours: count as f64,
        peer: None,
        unit: "times",
        bar: Bar::limit(Below(1.0)),
    };
    counts.map(row).into()
}

/// Returns the highest Raft term. Each election raises it.
fn term(cluster: &Cluster) -> usize {
    let status = cluster.on("node1", "cluster status --format {{.Term}}");
    let terms = status.ok().lines();
    let terms = terms.iter().filter_map(|term| term.parse().ok());
    terms.max().expect("a term")
}

fn suspicions(cluster: &Cluster) -> usize {
    let count = |node: &&str| {
        let log = cluster.log(node);
        log.matches("a node doesn't answer the gossip").count()
    };
    NODES.iter().map(count).sum()
}
