//! The last address of a container on each network. It gets that one again if it is free, because
//! programs such as nginx look up a name only once.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use sys::files::Durable;

use crate::error::Result;
use crate::networking::Networks;
use crate::record::Record;
use crate::state::json;
use crate::state::layout::Layout;

impl Networks<'_> {
    /// Lets a container that has not run yet prefer the addresses of the one that it replaces.
    pub fn inherit_addresses(&self, successor: &Record, predecessor: &Record) -> Result<()> {
        let addresses = former(&self.base.layout, predecessor);
        json::write(
            &self.base.layout.addresses(&successor.id),
            &addresses,
            Durable::No,
        )
    }
}

/// The addresses by network. The file is only a hint, so a damaged one counts as empty.
pub(crate) fn former(layout: &Layout, record: &Record) -> BTreeMap<String, Ipv4Addr> {
    let read = json::read(&layout.addresses(&record.id));
    read.ok().flatten().unwrap_or_default()
}

pub(crate) fn remember(
    layout: &Layout,
    record: &Record,
    network: &str,
    address: Ipv4Addr,
) -> Result<()> {
    let mut addresses = former(layout, record);
    if addresses.insert(network.to_owned(), address) == Some(address) {
        return Ok(());
    }
    json::write(&layout.addresses(&record.id), &addresses, Durable::No)
}
