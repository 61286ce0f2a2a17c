//! What a visitor waits for a site that has a replica on the node where the visitor enters.

use tests::Cluster;
use tests::cluster::program;
use tests::cluster_registry::BUSYBOX;

use super::links::{Links, NODES, address};
use crate::measure::{Count, percentile};
use crate::row::Bound::AtMost;
use crate::row::{Bar, Row};

/// The requests at each node in one round. They share a connection.
const REQUESTS: Count = Count(100);
const ROUNDS: Count = Count(5);

/// How much longer than on a LAN a request may take, in milliseconds.
const TOLERANCE: f64 = 2.0;

pub(super) fn rows() -> Vec<Row> {
    let near = with_shop(Links::Lan);
    let far = with_shop(Links::Cities);
    let mut rows = Vec::new();
    for (path, work) in [
        ("/", "HTTPS at a node with a replica"),
        ("/via/stock", "the same with a call to a second service"),
    ] {
        let mut on_lan = Vec::new();
        let mut in_cities = Vec::new();
        for _ in 0..ROUNDS.get() {
            on_lan.extend(latencies(&near, path));
            in_cities.extend(latencies(&far, path));
        }
        for (name, part) in [("p50", 0.5), ("p90", 0.9)] {
            let peer = percentile(&mut on_lan, part);
            rows.push(Row {
                work: format!("{work}, {name}"),
                rounds: format!("{} requests", in_cities.len()),
                ours: percentile(&mut in_cities, part),
                peer: Some(("on a LAN", peer)),
                unit: "ms",
                bar: Bar::limit(AtMost((peer + TOLERANCE) / peer)),
            });
        }
    }
    rows
}

/// Starts a cluster with two global services, the first of which is a site.
pub(super) fn with_shop(links: Links) -> Cluster {
    let cluster = links.cluster();
    let text = format!(
        "x-base: &base
  image: {BUSYBOX}
  command: /probe serve 80 graceful
  volumes: ['{}:/probe:ro']
  deploy: {{mode: global}}
services:
  web: {{<<: *base, x-https: {{host: shop.internal, port: 80}}}}
  stock: *base
",
        program("probe")
    );
    let file = cluster.host().write_file("compose.yaml", text);
    cluster
        .on("node1", format!("stack up -q -c {} shop", file.display()))
        .ok();
    cluster
}

/// Returns the milliseconds of the requests at all nodes, without the first of each connection.
fn latencies(cluster: &Cluster, path: &str) -> Vec<f64> {
    let mut all = Vec::new();
    for (index, node) in NODES.iter().enumerate() {
        // curl doesn't send the fragment, which only makes it repeat the request.
        let script = format!(
            "curl -sSfk --fail-early --connect-to ::{}: -o /dev/null -w '%{{time_total}}\\n' 'https://shop.internal{path}#[0-{REQUESTS}]'",
            address(index)
        );
        for line in &cluster.sh(node, &script).ok().lines()[1..] {
            all.push(line.parse::<f64>().expect("seconds") * 1e3);
        }
    }
    all
}
