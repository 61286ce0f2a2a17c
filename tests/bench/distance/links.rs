//! Three hosts, near to each other or on three continents.

use tests::{Cluster, Host};

pub(super) const NODES: [&str; 3] = ["node1", "node2", "node3"];

/// The links between the nodes.
#[derive(Clone, Copy)]
pub(super) enum Links {
    Lan,
    Cities,
    CitiesWithLoss,
}

impl Links {
    /// Returns the options of `minictl lab up`.
    pub(super) fn options(self) -> &'static [&'static str] {
        match self {
            Links::Lan => &[],
            Links::Cities => &["--cities"],
            Links::CitiesWithLoss => &["--cities", "--link", "loss=0.5%"],
        }
    }

    /// Starts three hosts, with further options of `minictl lab up`.
    pub(super) fn hosts(self, more: &[&str]) -> Cluster {
        let mut host = Host::start().expect("root");
        host.allow_leaks();
        Cluster::up_on(host, NODES.len(), 0, &[self.options(), more].concat())
    }

    /// Starts three managers, each with a registry.
    pub(super) fn cluster(self) -> Cluster {
        let mut cluster = self.hosts(&[]);
        cluster.registry(&NODES);
        cluster
    }
}

/// Returns the address of a node, by its index in [`NODES`].
pub(super) fn address(node: usize) -> String {
    format!("10.66.0.{}", 11 + node)
}
