//! The address ranges that this host uses. The managers keep cluster networks out of them.

use std::path::Path;

use model::AddressRange;
use network::{Networks, Options};

use crate::failure::Failure;

/// The ranges of addresses that this host uses for something other than the cluster's networks.
pub fn used_ranges(data_root: &Path, run_root: &Path) -> Result<Vec<AddressRange>, Failure> {
    let networks = Networks::open(Options {
        data_root: data_root.to_owned(),
        run_root: run_root.to_owned(),
        resolver: Vec::new(),
    })?;
    let ranges = networks.ranges_of_host()?.into_iter();
    Ok(ranges
        .map(|range| AddressRange {
            first: range.network().into(),
            prefix_length: range.prefix_len().into(),
        })
        .collect())
}
