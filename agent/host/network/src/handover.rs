//! One endpoint takes over the names and published ports of another, while both are connected.

use std::collections::BTreeMap;

use crate::connect::forget_misdirected;
use crate::error::Result;
use crate::model::{Endpoint, PortMapping};
use crate::networks::Networks;
use crate::nft::table::Table;

/// What [`Networks::hand_over`] is asked for.
#[derive(Debug)]
pub struct Handover<'a> {
    /// The ID that loses its names and ports. It need not be connected any more.
    pub from: &'a str,
    /// The only name that it keeps.
    pub last_name: &'a str,
    /// The ID that gets them.
    pub to: &'a str,
    /// Its aliases from now on, by the ID of the network.
    pub aliases: BTreeMap<String, Vec<String>>,
    /// The ports that it publishes from now on. They are reserved already.
    pub ports: Vec<PortMapping>,
}

impl Networks {
    /// Sends new connections and name lookups to another ID. The ports change in one transaction,
    /// so there is no moment in which they are closed. Open TCP connections stay where they are. It
    /// can be repeated if it was interrupted.
    pub fn hand_over(&self, handover: Handover<'_>) -> Result<()> {
        if let Some(rootless) = &self.rootless {
            return rootless.inside(|networks| networks.hand_over(handover));
        }
        let lock = self.state.lock()?;
        let (before, _) = self.table()?;
        let mut successors = self.state.endpoints_of(handover.to)?;
        successors.sort_by_key(|endpoint| endpoint.connected);
        let mut ports = Some(handover.ports);
        for endpoint in &mut successors {
            // As at a start, ports are published on the first network that can have them.
            endpoint.ports = ports.take_if(|_| endpoint.publishes()).unwrap_or_default();
            if let Some(aliases) = handover.aliases.get(&endpoint.network_id) {
                endpoint.aliases.clone_from(aliases);
            }
            self.state.record(endpoint)?;
        }
        for mut endpoint in self.state.endpoints_of(handover.from)? {
            handover.last_name.clone_into(&mut endpoint.hostname);
            endpoint.aliases.clear();
            endpoint.ports.clear();
            self.state.record(&endpoint)?;
        }
        self.change_table_from(&before)?;
        drop(lock);
        // An interrupted attempt may have changed only the records.
        self.mend_table()?;
        forget_misdirected(&successors)
    }

    /// Sets [`Endpoint::is_withdrawn`] for an ID. Open TCP
    /// connections stay where they are.
    pub fn withdraw_ports(&self, id: &str, is_withdrawn: bool) -> Result<()> {
        let changes = |endpoint: &Endpoint| {
            !endpoint.ports.is_empty() && endpoint.is_withdrawn != is_withdrawn
        };
        if !self.state.endpoints_of(id)?.iter().any(changes) {
            return Ok(());
        }
        if let Some(rootless) = &self.rootless {
            return rootless.inside(|networks| networks.withdraw_ports(id, is_withdrawn));
        }

        let _lock = self.state.lock()?;
        let (before, _) = self.table()?;
        for mut endpoint in self.state.endpoints_of(id)?.into_iter().filter(changes) {
            endpoint.is_withdrawn = is_withdrawn;
            self.state.record(&endpoint)?;
        }
        self.change_table_from(&before)
    }

    /// Makes the kernel follow a change of the records. The caller holds their lock.
    fn change_table_from(&self, before: &Table) -> Result<()> {
        let (after, _) = self.table()?;
        if *before != after && self.nft(|nft| nft.change(before, &after)).is_err() {
            // The kernel's table was not what the records say.
            self.rewrite()?;
        }
        Ok(())
    }
}
