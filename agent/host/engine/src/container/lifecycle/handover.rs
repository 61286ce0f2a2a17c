//! Replacing a running container without refusing a connection. Its successor starts on standby: it
//! has reserved the same ports, but publishes none and has no aliases. When it is ready, it takes
//! over.

use std::collections::BTreeMap;

use network::{Handover, PortMapping};
use sys::files::Durable;

use crate::base::Base;
use crate::container::Containers;
use crate::container::lifecycle::change;
use crate::container::lifecycle::change::Change;
use crate::error::Result;
use crate::events::{self, Event};
use crate::networking::plan::{NetworkPlan, plan};
use crate::networking::{attachment, services};
use crate::record::{Record, running, short};
use crate::sites::Sites;
use crate::state::json;

impl Containers<'_> {
    /// Ends the standby of a container (see [`RunSpec::replaces`](crate::RunSpec::replaces)): from
    /// now on its aliases and published ports lead to it, and no longer to its predecessor, which
    /// keeps running. Does nothing if it is not on standby.
    pub fn take_over(&self, name: &str) -> Result<()> {
        let (_lock, record) = change::lock(self.base, name)?;
        let Some(predecessor) = record.spec.replaces.clone() else {
            return Ok(());
        };
        if running::status(&self.base.runtime, &record.id).is_some() {
            change::begin(
                self.base,
                &record.id,
                &Change::TakeOver(predecessor.clone()),
            )?;
        }
        complete(self.base, record, &predecessor)
    }
}

/// Takes over, or completes an interrupted attempt. The caller holds the container's lock.
pub(crate) fn complete(base: &Base, mut record: Record, predecessor: &str) -> Result<()> {
    let id = &record.id;
    record.spec.replaces = None;
    json::write(&base.layout.record(id), &record, Durable::Yes)?;
    if running::status(&base.runtime, id).is_some()
        && let NetworkPlan::Networks(endpoints) = plan(&record.spec)?
    {
        let mut aliases = BTreeMap::new();
        for endpoint in endpoints {
            let network = base.networks.get(&endpoint.network)?;
            aliases.insert(network.id, attachment::aliases(&record, &endpoint));
        }
        let ports: Option<Vec<PortMapping>> = json::read(&base.layout.ports(id))?;
        base.networks.hand_over(Handover {
            from: predecessor,
            last_name: short(predecessor),
            to: id,
            aliases,
            ports: ports.unwrap_or_default(),
        })?;
        events::record(base, Event::container(Event::TAKE_OVER, &record));
    }
    change::end(base, id)?;
    Sites::new(base).update(&record)?;
    services::update_for(base, &record)
}
