#![forbid(unsafe_code)]

//! Serves a site with certificates that live for two minutes, while leaders and nodes are killed.
//!
//! ```text
//! https-chaos SEED MINUTES
//! ```
//!
//! No handshake may fail on a node that is alive, and each renewal must take one order.

use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::thread::sleep;
use std::time::{Duration, Instant};

use tests::acme::SiteCluster;
use tests::random::Random;

/// The connections of one `curl`.
const BATCH: u64 = 20;

fn main() {
    let numbers: Result<Vec<u64>, _> = std::env::args().skip(1).map(|arg| arg.parse()).collect();
    let Ok(&[seed, minutes]) = numbers.as_deref() else {
        eprintln!("usage: https-chaos SEED MINUTES");
        std::process::exit(2)
    };
    let lab = SiteCluster::start(3, 120).expect("root");
    lab.up(
        "shop",
        "shop",
        "x-https: {host: shop.test, port: 80}, deploy: {replicas: 3}",
    )
    .ok();
    let end = Instant::now() + Duration::from_secs(60 * minutes);
    // For each node, a number that is odd while it is dead.
    let epochs: [AtomicU64; 3] = Default::default();
    let (faults, [good, failed]) = std::thread::scope(|scope| {
        let client = scope.spawn(|| visit(&lab, &epochs, end));
        (
            disturb(&lab, &epochs, end, Random::new(seed)),
            client.join().expect("the client ends"),
        )
    });
    lab.cluster.eventually("no order is open", || {
        (lab.cluster
            .on("node1", "certificate ls --format {{.Status}}")
            .text()
            == "valid")
            .then_some(())
    });
    let (orders, issued) = lab.acme.orders();
    println!(
        "{} leaders and {} nodes killed; {good} handshakes, {failed} failed; {orders} orders for {issued} certificates",
        faults[0], faults[1]
    );
    assert!(failed == 0 && orders == issued);
}

/// Returns how many requests on new connections have succeeded, and how many have failed.
fn visit(lab: &SiteCluster, epochs: &[AtomicU64], end: Instant) -> [u64; 2] {
    let mut counts = [0; 2];
    for (node, epoch) in lab
        .nodes
        .iter()
        .zip(epochs)
        .cycle()
        .take_while(|_| Instant::now() < end)
    {
        let before = epoch.load(SeqCst);
        let done = lab.cluster.sh(
            &lab.cluster.client,
            &format!(
                "{}/[1-{BATCH}] --http1.1 --no-sessionid -H connection:close --rate 30/s",
                lab.visit(node)
            ),
        );
        if before % 2 == 0 && epoch.load(SeqCst) == before {
            let good = done.stdout.matches("shop ").count() as u64;
            counts = [counts[0] + good, counts[1] + BATCH - good];
            eprint!("{}", done.stderr);
        }
    }
    counts
}

/// Returns how many leaders were killed, and how many nodes with their ingress.
fn disturb(lab: &SiteCluster, epochs: &[AtomicU64], end: Instant, mut random: Random) -> [u64; 2] {
    let cluster = &lab.cluster;
    let mut faults = [0; 2];
    while Instant::now() < end {
        let leader = cluster.leader("node1");
        let orders = lab.acme.orders().0;
        let at = random.below(3);
        // Whenever an order is placed, its leader dies soon after.
        let is_ordering = (0..400).any(|_| {
            sleep(Duration::from_millis(50));
            lab.acme.orders().0 > orders
        });
        sleep(Duration::from_millis(random.below(2000) as u64));
        let node = if is_ordering { &leader } else { &lab.nodes[at] };
        cluster.lab("kill", [&**node]).ok();
        if !is_ordering {
            epochs[at].fetch_add(1, SeqCst);
            cluster
                .sh(
                    node,
                    r"kill -9 $(ss -Hltp sport = :443 | sed 's/.*pid=\([0-9]*\).*/\1/')",
                )
                .ok();
        }
        sleep(Duration::from_secs(5));
        cluster.lab("start", [&**node]).ok();
        cluster.wait_until_ready(node, node);
        if !is_ordering {
            cluster.eventually("its ingress listens", || {
                (cluster.sh(node, "ss -Hlt sport = :443 | grep .").code == 0).then_some(())
            });
            epochs[at].fetch_add(1, SeqCst);
        }
        faults[usize::from(!is_ordering)] += 1;
    }
    faults
}
