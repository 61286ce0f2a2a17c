//! Tells the network which containers of a project's services take new connections.
//!
//! Each command does that for its own changes. A thread of the resolver follows those that no
//! command reports: a container begins to listen or becomes healthy, or a command is killed.

use std::collections::BTreeSet;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use network::{Endpoint, Replica, Role, ServiceUpdate};
use sys::lock::Lock;

use crate::base::Base;
use crate::error::{Error, Result};
use crate::networking::Networks;
use crate::networking::plan::endpoints_of;
use crate::record::compose::REPLACES_LABEL;
use crate::record::health::{self, HealthStatus};
use crate::record::{Record, records, running};
use crate::state::lock::{is_held, is_shared};

/// Marks a container whose address never leads to another one (`endpoint_mode: dnsrr`).
pub const DNSRR_LABEL: &str = "mini.compose.dnsrr";

/// The shortest and the longest pause between two looks at containers that are changing.
const MIN_INTERVAL: Duration = Duration::from_millis(50);
const MAX_INTERVAL: Duration = Duration::from_millis(500);

impl Networks<'_> {
    /// Applies the [trial](crate::Sites::trial_lock) of a container to its service's addresses.
    pub fn update_service_of(&self, id: &str) -> Result<()> {
        update_for(self.base, &records::find(&self.base.layout, id)?)
    }
}

/// Returns the service of a container, if that keeps its addresses.
pub(crate) fn service_of(record: &Record) -> Option<&str> {
    let is_exempt = record.spec.container.labels.contains_key(DNSRR_LABEL);
    record.spec.port_group.as_deref().filter(|_| !is_exempt)
}

/// Updates the services after a change of a container. Fails if one of its neighbours can't follow.
pub(crate) fn update_for(base: &Base, record: &Record) -> Result<()> {
    if service_of(record).is_none() && !base.networks.has_services() {
        return Ok(());
    }
    let own = base.networks.endpoints_of(&record.id)?;
    if !own.iter().any(has_names) {
        return Ok(());
    }

    let is_shared = |other: &Endpoint| own.iter().any(|own| own.network_id == other.network_id);
    for (id, error) in update(base)?.failures {
        if base.networks.endpoints_of(&id)?.iter().any(is_shared) {
            return Err(error.into());
        }
    }
    Ok(())
}

/// Updates the services after endpoints were removed. The removal must go on if that fails; the
/// resolver tries again.
pub(crate) fn update_after_removal(base: &Base, endpoints: &[Endpoint]) {
    if endpoints.iter().any(has_names) && base.networks.has_services() {
        let _ = update(base);
    }
}

/// Updates the services after each message, and repeatedly while they are changing.
pub(super) fn follow(base: &Base, changes: &Receiver<()>) {
    let mut pause = Duration::MAX;
    let mut changed = Instant::now();
    loop {
        match changes.recv_timeout(pause) {
            Ok(()) => changed = Instant::now(),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        pause = match update(base) {
            Ok(update) if !update.is_pending => Duration::MAX,
            _ => (changed.elapsed() / 10).clamp(MIN_INTERVAL, MAX_INTERVAL),
        };
    }
}

fn update(base: &Base) -> Result<ServiceUpdate> {
    let _guard = take_turn(base)?;
    let endpoints = base.networks.endpoints()?;
    let mut replicas = Vec::new();
    let mut replaced = BTreeSet::new();
    let mut depends_on_command = false;

    for endpoint in &endpoints {
        let record = match records::read(&base.layout, &endpoint.id) {
            Ok(Some(record)) => record,
            Ok(None) | Err(Error::DamagedContainer { .. }) => continue,
            Err(error) => return Err(error),
        };
        let Some(service) = service_of(&record) else {
            continue;
        };

        let is_withdrawn = is_shared(&base.layout.stop_lock(&record.id))?;
        let is_on_trial = is_held(&base.layout.trial_lock(&record.id))?;
        depends_on_command |= is_withdrawn || is_on_trial;
        let role = if is_withdrawn || record.spec.retirement.is_some() {
            Role::Leaving
        } else if record.spec.replaces.is_some() && !is_on_trial {
            Role::Standby
        } else {
            replaced.extend(record.spec.container.labels.get(REPLACES_LABEL).cloned());
            Role::Serving
        };

        let check = record.health.as_ref().and_then(health::runtime_check);
        let requested = endpoints_of(&record).into_iter();
        replicas.push(Replica {
            endpoint,
            service: service.to_owned(),
            name: record.final_name().to_owned(),
            aliases: requested
                .filter(|requested| requested.network == endpoint.network)
                .flat_map(|requested| requested.aliases)
                .collect(),
            role,
            is_healthy: check.is_none()
                || health::read(&base.layout.health(&record.id)).status == HealthStatus::Healthy,
        });
    }

    for replica in &mut replicas {
        if replaced.contains(&replica.endpoint.id) {
            replica.role = Role::Leaving;
        }
    }

    let pid_of = |id: &str| running::status(&base.runtime, id).map(|status| status.pid);
    let mut update = base
        .networks
        .update_services(&endpoints, replicas, pid_of)?;
    update.is_pending |= depends_on_command;
    Ok(update)
}

fn has_names(endpoint: &Endpoint) -> bool {
    endpoint.network != network::DEFAULT_NETWORK
}

fn take_turn(base: &Base) -> Result<Lock> {
    let path = base.networks.run_dir().join("services.lock");
    sys::lock::open(&path)
        .and_then(Lock::wait)
        .map_err(Error::io("lock", &path))
}
