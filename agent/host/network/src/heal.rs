//! Removes the leftovers of callers that died.

use std::collections::BTreeSet;

use crate::error::Result;
use crate::netlink::Route;
use crate::networks::Networks;
use crate::{state, sysctl, transport};

/// What [`Networks::heal`] found and removed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HealReport {
    /// Ids whose endpoints or leases were left over.
    pub dropped: Vec<String>,
    /// Whether another program had flushed or changed the nftables table, so that it was rewritten.
    pub table_rewritten: bool,
}

impl Networks {
    /// Takes down what belongs to ids that are no longer live, and repairs the table and the
    /// resolver. `is_live` is asked *after* an endpoint was seen, so that one which is just being
    /// connected is not mistaken for dead.
    pub fn heal(&self, is_live: &(dyn Fn(&str) -> bool + Sync)) -> Result<HealReport> {
        if let Some(rootless) = &self.rootless {
            return rootless.inside(|networks| networks.heal(is_live));
        }
        self.tidy()?;
        // The lease of an endpoint that lingers is held in the name of its link. Read each time: it
        // may have begun to linger just now.
        let lingers = |id: &str| match self.state.lingering() {
            Ok(all) => all.iter().any(|other| other.endpoint.host_ifname == id),
            Err(_) => true,
        };
        let is_live = |id: &str| is_live(id) || lingers(id);
        let mut dropped = BTreeSet::new();
        let mut is_idle = true;
        for endpoint in self.state.endpoints()? {
            if is_live(&endpoint.id) {
                is_idle = false;
            } else {
                self.release_endpoint(&endpoint)?;
                dropped.insert(endpoint.id);
            }
        }
        for (id, file) in self.state.leases()? {
            if is_live(&id) {
                continue;
            }
            // Check again under the lock, where no new address can be leased.
            let _lock = self.state.lock()?;
            if !is_live(&id) && state::lease_owner(&file).as_ref() == Some(&id) {
                // Its caller died before the record was written, or after it was removed.
                state::remove(&file)?;
                dropped.insert(id);
            }
        }
        let mut report = HealReport {
            dropped: dropped.into_iter().collect(),
            table_rewritten: false,
        };
        let idle = is_idle
            && self.state.lingering()?.is_empty()
            && (self.nft(|nft| nft.exists())?
                || (sysctl::is_changed(&self.state.marks_dir())
                    && !transport::is_up(&mut Route::open()?)?));
        if !report.dropped.is_empty() || idle {
            self.delete_stray_links()?;
            self.sweep()?;
        }
        report.table_rewritten = self.mend()?;
        Ok(report)
    }
}
