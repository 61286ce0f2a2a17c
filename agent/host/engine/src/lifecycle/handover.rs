//! Replacing a running container without refusing a connection. Its successor starts on standby: it
//! has reserved the same ports, but publishes none and has no aliases. When it is ready, it takes
//! over.

use std::collections::BTreeMap;

use network::{Handover, Listeners, PortMapping};
use sys::files::Durable;

use crate::container::{Container, Record, short};
use crate::engine::Engine;
use crate::error::Result;
use crate::events::Event;
use crate::lifecycle::change::{self, Change};
use crate::networking::attachment;
use crate::networking::plan::{NetworkPlan, plan};
use crate::oci::run;
use crate::state::json;

impl Engine {
    /// Ends the standby of a container (see [`RunSpec::replaces`](crate::RunSpec::replaces)): from
    /// now on its aliases and published ports lead to it, and no longer to its predecessor, which
    /// keeps running. Does nothing if it is not on standby.
    pub fn take_over(&self, name: &str) -> Result<()> {
        let (_lock, record) = change::lock(self, name)?;
        let Some(predecessor) = record.spec.replaces.clone() else {
            return Ok(());
        };
        if run::status(&self.runtime, &record.id).is_some() {
            change::begin(self, &record.id, &Change::TakeOver(predecessor.clone()))?;
        }
        complete(self, record, &predecessor)
    }
}

impl Container {
    /// The TCP ports that it listens on, and its open connections to them. Empty unless it runs
    /// with a network of its own.
    pub fn listeners(&self) -> Listeners {
        match self.state.pid {
            Some(pid) if self.is_alive() && !self.endpoints.is_empty() => {
                Listeners::of_process(pid)
            }
            _ => Listeners::default(),
        }
    }
}

/// Takes over, or completes an interrupted attempt. The caller holds the container's lock.
pub(crate) fn complete(engine: &Engine, mut record: Record, predecessor: &str) -> Result<()> {
    let id = &record.id;
    record.spec.replaces = None;
    json::write(&engine.layout.record(id), &record, Durable::Yes)?;
    if run::status(&engine.runtime, id).is_some()
        && let NetworkPlan::Networks(endpoints) = plan(&record.spec)?
    {
        let mut aliases = BTreeMap::new();
        for endpoint in endpoints {
            let network = engine.networks.get(&endpoint.network)?;
            aliases.insert(network.id, attachment::aliases(&record, &endpoint));
        }
        let ports: Option<Vec<PortMapping>> = json::read(&engine.layout.ports(id))?;
        engine.networks.hand_over(Handover {
            from: predecessor,
            last_name: short(predecessor),
            to: id,
            aliases,
            ports: ports.unwrap_or_default(),
        })?;
        engine.record_event(Event::container(Event::TAKE_OVER, &record));
    }
    change::end(engine, id)?;
    engine.update_site(&record)
}
