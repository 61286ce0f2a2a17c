//! The two ways in which a port can be published, side by side.

use std::time::{Duration, Instant};

use serde_json::Value;
use tests::cluster_with_client::ClusterWithClient;
use tests::wait;

/// How the service is published.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Column {
    /// The kernel balances each connection.
    Port,
    /// The proxy balances each request.
    Http,
}

/// Both ways to publish the service.
pub(crate) const COLUMNS: [Column; 2] = [Column::Port, Column::Http];

/// How long a change may take on a busy machine before the measurement is given up.
const WAIT_TIMEOUT: Duration = Duration::from_secs(120);

impl Column {
    /// The port that every node answers.
    pub(crate) fn port(self) -> u16 {
        match self {
            Column::Port => 3001,
            Column::Http => 3002,
        }
    }

    /// The value of `-p`.
    pub(crate) fn published(self) -> String {
        let mode = match self {
            Column::Port => "ingress",
            Column::Http => "http",
        };
        format!("-p published={},target=80,mode={mode}", self.port())
    }
}

/// Waits until something is so.
#[track_caller]
pub(crate) fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    let seen = wait::within(WAIT_TIMEOUT, || is_so().then_some(()));
    assert!(seen.is_some(), "timed out: {what}");
}

/// Waits until so many tasks of a service run, none of them on a node that is away, and every node
/// answers for it.
#[track_caller]
pub(crate) fn until_served(
    cluster: &ClusterWithClient,
    column: Column,
    name: &str,
    count: usize,
    nodes: &[&str],
) {
    until(&format!("{count} tasks of {name} run"), || {
        cluster.tasks(name).len() == count
    });
    for node in nodes {
        let url = format!("http://{}:{}/", cluster.address(node), column.port());
        until(&format!("{url} answers"), || {
            cluster
                .sh(
                    &cluster.client,
                    &format!("curl -sf -m 2 -o /dev/null {url}"),
                )
                .code
                == 0
        });
    }
}

/// What the first node reports about a network of the cluster.
#[track_caller]
fn told(cluster: &ClusterWithClient, network: &str) -> Value {
    cluster
        .on("node1", ["network", "inspect", network])
        .ok()
        .json()[0]
        .clone()
}

/// The address of a service on a network.
#[track_caller]
pub(crate) fn virtual_address(cluster: &ClusterWithClient, network: &str, service: &str) -> String {
    let told = told(cluster, network);
    let address = told["Services"][service]["VIP"].as_str();
    address
        .unwrap_or_else(|| panic!("{service} has an address on {network}: {told:#}"))
        .to_owned()
}

/// The addresses of a service's tasks that are on a node.
#[track_caller]
pub(crate) fn task_addresses(
    cluster: &ClusterWithClient,
    network: &str,
    service: &str,
    node: &str,
) -> Vec<String> {
    let told = told(cluster, network);
    let peers = told["Peers"].as_array().into_iter().flatten();
    let id = peers.clone().find(|peer| peer["Name"] == node);
    let id = id.map(|peer| &peer["ID"]);
    let tasks = told["Services"][service]["Tasks"].as_array();
    let here = tasks.into_iter().flatten();
    let here = here.filter(|task| id == Some(&task["NodeID"]));
    let addresses: Vec<String> = here
        .filter_map(|task| task["IP"].as_str().map(str::to_owned))
        .collect();
    assert!(
        !addresses.is_empty(),
        "{service} has tasks on {node}: {told:#}"
    );
    addresses
}

/// Removes a service, and waits until nothing is left of it.
#[track_caller]
pub(crate) fn remove(cluster: &ClusterWithClient, name: &str) {
    cluster.on("node1", ["service", "rm", name]).ok();
    until(&format!("{name} is gone"), || {
        cluster.on("node1", ["service", "inspect", name]).code != 0
    });
}

/// Does something over and over for so long, and tells how often.
pub(crate) fn for_so_long(time: Duration, mut act: impl FnMut(usize)) -> usize {
    let begun = Instant::now();
    let mut times = 0;
    while begun.elapsed() < time {
        act(times);
        times += 1;
    }
    times
}
