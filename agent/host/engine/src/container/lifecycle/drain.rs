//! Withdraws a container before it stops, and gathers the facts that [`safeguards::stop`] decides
//! by.

use std::net::IpAddr;
use std::thread;
use std::time::{Duration, Instant};

use safeguards::stop::{Connection, DRAIN_TIMEOUT, Drain, DrainStep, Loss, Traffic};
use sys::lock::Lock;

use crate::container::Containers;
use crate::container::lifecycle::process::has_stop_handler;
use crate::container::lifecycle::retire;
use crate::error::Result;
use crate::networking::services;
use crate::record::{Container, Record, Status};
use crate::sites::Sites;
use crate::state::lock;

/// The pause between two looks at the connections.
const PAUSE: Duration = Duration::from_millis(20);

/// Keeps new requests away from a container. That lasts no longer than this value and its process,
/// so a stop that is interrupted during the drain leaves the container serving.
#[derive(Debug)]
pub struct Withdrawal {
    _lock: Option<Lock>,
}

impl Containers<'_> {
    /// Takes the first step of a planned stop. It returns when the pages that the container has
    /// just served have had the time to load their files.
    pub fn begin_stop(&self, container: &Container) -> Withdrawal {
        // The file can't be made if the container doesn't run. A full disk must not prevent a stop.
        let path = self.base.layout.stop_lock(container.id());
        let lock = sys::lock::open(&path).and_then(Lock::share).ok();
        if container.is_alive() {
            // It must stop even if its clients can't be diverted.
            let _ = services::update_for(self.base, &container.record);
            let _ = self.base.networks.withdraw_ports(container.id(), true);
            Sites::new(self.base).leave(&container.record);
        }
        Withdrawal { _lock: lock }
    }

    /// Whether a process holds a [`Withdrawal`] of the container with this ID.
    pub fn is_stopping(&self, id: &str) -> Result<bool> {
        lock::is_shared(&self.base.layout.stop_lock(id))
    }

    /// Deals with a running container whose stop was interrupted. A retired one goes on stopping,
    /// and any other one gets its share of its published ports again.
    pub(crate) fn heal_stop(&self, id: &str) -> Result<()> {
        let layout = &self.base.layout;
        if layout.retirement_lock(id).exists() {
            retire::attend(self.base, id)?;
        } else if layout.stop_lock(id).exists() && !self.is_stopping(id)? {
            self.base.networks.withdraw_ports(id, false)?;
        }
        Ok(())
    }

    /// Whether the process that gets the container's stop signal has a handler for it. Behind an
    /// init, that is the init's child. A shell without a trap passes no signal on.
    pub fn handles_stop_signal(&self, container: &Container) -> bool {
        let first = container.state.pid;
        first.is_some_and(|first| has_stop_handler(self.base, &container.record, first))
    }

    /// Withdraws and drains a project's replica that is stopped by itself, with the `timeout` of
    /// that stop. Other containers get their signal at once, as in Docker.
    pub(crate) fn drain(
        &self,
        record: &Record,
        timeout: Option<i64>,
    ) -> Option<(Withdrawal, Option<Loss>)> {
        if record.spec.port_group.is_none() && record.spec.http.is_none() {
            return None;
        }
        // The stop itself reports a container that can't be read.
        let container = self.get(&record.id).ok()?;
        let withdrawal = self.begin_stop(&container);
        let drain = container.drain_without_successor(timeout);

        let begun = Instant::now();
        loop {
            let waited = begun.elapsed();
            let traffic = container.traffic(waited);
            if drain.next(waited, traffic) == DrainStep::Signal {
                return Some((withdrawal, Loss::of_drain(&drain, waited, traffic)));
            }
            thread::sleep(PAUSE);
        }
    }
}

impl Container {
    /// Returns the drain for a stop that nothing follows. A `timeout` in seconds, which a person
    /// has given for the stop, limits the drain too.
    pub fn drain_without_successor(&self, timeout: Option<i64>) -> Drain {
        let own = self.record.spec.drain_timeout.unwrap_or(DRAIN_TIMEOUT);
        let given = timeout.and_then(|seconds| u64::try_from(seconds).ok());
        Drain {
            timeout: Some(given.map_or(own, |seconds| own.min(Duration::from_secs(seconds)))),
            ..Drain::default()
        }
    }

    /// Counts the connections of a project's container that has been draining for `waited`.
    pub fn traffic(&self, waited: Duration) -> Traffic {
        let is_host = |peer: IpAddr| self.endpoints.iter().any(|on| peer == on.gateway);
        self.traffic_with(waited, |peer| {
            self.record.spec.http.is_some() && is_host(peer)
        })
    }

    /// Counts connections like [`traffic`](Self::traffic). `is_ingress` says which clients may be
    /// an ingress. A paused container has none that could end.
    pub fn traffic_with(&self, waited: Duration, is_ingress: impl Fn(IpAddr) -> bool) -> Traffic {
        let can_answer = self.state.status == Status::Running && !self.endpoints.is_empty();
        let Some(pid) = self.state.pid.filter(|_| can_answer) else {
            return Traffic::default();
        };
        let Ok(accepted) = network::accepted_connections(pid) else {
            return Traffic::opaque(network::count_connections(pid));
        };
        let connections: Vec<Connection> = accepted
            .into_iter()
            .map(|(peer, connection)| Connection {
                is_from_ingress: is_ingress(peer),
                ..connection
            })
            .collect();
        Traffic::of(&connections, waited)
    }

    /// Whether it is known to take no connections.
    pub fn is_worker(&self) -> bool {
        let spec = &self.record.spec;
        !self.endpoints.is_empty()
            && spec.ports.is_empty()
            && spec.http.is_none()
            && self.listening_ports().is_empty()
    }
}
