//! What an update needs to compare a new container with the one that it replaces.

use std::io;

use engine::{Container, Engine};
use ingress::ServiceStats;
use sys::lock::Lock;

use crate::error::Error;
use crate::proxy;

/// Sends the requests of a site, and the connections of other services, to a container on standby
/// before that takes over. The trial lasts no longer than this value and its process, so a killed
/// update leaves the old container serving.
#[derive(Debug)]
pub struct Trial {
    _lock: Lock,
}

impl Trial {
    /// Begins the trial of the container with this ID.
    ///
    /// # Errors
    /// The container is gone, or the ingress can't be configured.
    pub fn begin(engine: &Engine, id: &str) -> Result<Trial, Error> {
        let lock = Lock::wait(sys::lock::open(&engine.sites().trial_lock(id))?)?;
        engine.networks().update_service_of(id)?;
        if engine.containers().get(id)?.record.spec.http.is_some() {
            engine.sites().sync()?;
        }
        Ok(Trial { _lock: lock })
    }
}

/// Whether a container is on standby, and gets requests all the same.
pub(crate) fn is_on_trial(engine: &Engine, container: &Container) -> io::Result<bool> {
    Ok(container.record.spec.replaces.is_some()
        && sys::lock::is_held(&engine.sites().trial_lock(container.id()))?)
}

/// Returns the request counters of a site; `None` if the ingress doesn't serve it.
///
/// # Errors
/// The ingress runs, but doesn't answer.
pub fn counters(engine: &Engine, service: &str) -> Result<Option<ServiceStats>, Error> {
    let stats = proxy::ask(engine, async |client| client.stats().await)?;
    let mut services = stats.into_iter().flat_map(|stats| stats.services);
    Ok(services.find(|stats| stats.service == service))
}

/// Returns the request counters of these sites, and has them probed for the next few seconds.
///
/// # Errors
/// The ingress runs, but doesn't answer.
pub fn probe(engine: &Engine, services: &[String]) -> Result<Vec<ServiceStats>, Error> {
    let stats = proxy::ask(engine, async |client| {
        let stats = client.stats().await?;
        client.probe(services.to_vec()).await?;
        Ok(stats)
    })?;
    let all = stats.into_iter().flat_map(|stats| stats.services);
    Ok(all
        .filter(|stats| services.contains(&stats.service))
        .collect())
}
