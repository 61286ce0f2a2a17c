//! A cluster on three continents, with default settings. The round trips are 220, 160 and 100 ms,
//! and "loss" is 0.5 % of the packets in each direction.

mod failover;
mod latency;
mod quiet;
mod transfers;

use tests::{Cluster, Host};

use crate::volumes::Measure;

/// Every row, by the name that selects it.
pub(crate) const ROWS: [(&str, Measure); 4] = [
    ("distance-latency", latency::rows),
    ("distance-transfers", transfers::rows),
    ("distance-failover", failover::rows),
    ("distance-quiet", quiet::rows),
];

const NODES: [&str; 3] = ["node1", "node2", "node3"];

/// The links between the nodes.
#[derive(Clone, Copy)]
enum Links {
    Lan,
    Cities,
    CitiesWithLoss,
}

impl Links {
    /// Returns the options of `minictl lab up`.
    fn options(self) -> &'static [&'static str] {
        match self {
            Links::Lan => &[],
            Links::Cities => &["--cities"],
            Links::CitiesWithLoss => &["--cities", "--link", "loss=0.5%"],
        }
    }

    /// Starts three hosts, with further options of `minictl lab up`.
    fn hosts(self, more: &[&str]) -> Cluster {
        let mut host = Host::start().expect("root");
        host.allow_leaks();
        Cluster::up_on(host, NODES.len(), 0, &[self.options(), more].concat())
    }

    /// Starts three managers, each with a registry.
    fn cluster(self) -> Cluster {
        let mut cluster = self.hosts(&[]);
        cluster.registry(&NODES);
        cluster
    }
}

/// Returns the address of a node, by its index in [`NODES`].
fn address(node: usize) -> String {
    format!("10.66.0.{}", 11 + node)
}
