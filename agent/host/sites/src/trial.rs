//! What an update needs to compare a new container with the one that it replaces.

use std::io;
use std::time::Duration;

use engine::{Container, Engine};
use ingress::{Client, ServiceStats};
use sys::lock::Lock;

use crate::controller::proxy_socket;
use crate::error::Error;

/// How long the proxy may take to report its counters.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Sends the requests of a site to a container on standby, before that takes over. The trial lasts
/// no longer than this value and its process, so a killed update leaves the old container serving.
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
        engine.sites().sync()?;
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
    let ask = async {
        let mut client = match Client::connect(&proxy_socket(engine)).await {
            Ok(client) => client,
            Err(ingress::Error::Talk { source, .. }) if nobody_listens(&source) => return Ok(None),
            Err(error) => return Err(Error::from(error)),
        };
        let mut services = client.stats().await?.services.into_iter();
        Ok(services.find(|stats| stats.service == service))
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime
        .block_on(async { tokio::time::timeout(TIMEOUT, ask).await })
        .map_err(io::Error::from)?
}

fn nobody_listens(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused
    )
}
