//! What a node does with its host's network before it has any networks of the cluster.

use std::path::Path;

use model::AddressRange;
use network::{Networks, Options};

use crate::failure::Failure;

/// The ranges of addresses that this host uses for something other than the cluster's networks.
/// The managers keep those out of them.
pub fn used_ranges(data_root: &Path, run_root: &Path) -> Result<Vec<AddressRange>, Failure> {
    let ranges = networks(data_root, run_root)?.ranges_of_host()?.into_iter();
    Ok(ranges
        .map(|range| AddressRange {
            first: range.network().into(),
            prefix_length: range.prefix_len().into(),
        })
        .collect())
}

/// Opens the firewalls of this host for other nodes, or closes them again.
pub fn open_node_ports(data_root: &Path, run_root: &Path, is_node: bool) -> Result<(), Failure> {
    Ok(networks(data_root, run_root)?.open_node_ports(is_node)?)
}

/// Repairs this host's own networks after each change. It returns only if it can't watch them.
pub fn keep_repaired(data_root: &Path, run_root: &Path) -> Result<(), Failure> {
    Ok(networks(data_root, run_root)?.keep_repaired()?)
}

fn networks(data_root: &Path, run_root: &Path) -> Result<Networks, Failure> {
    Ok(Networks::open(Options {
        data_root: data_root.to_owned(),
        run_root: run_root.to_owned(),
        resolver: Vec::new(),
    })?)
}
