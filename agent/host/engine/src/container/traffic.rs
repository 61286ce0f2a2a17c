//! Gathers the facts about a running container that [`safeguards::stop`] decides by.

use std::net::IpAddr;
use std::time::Duration;

use safeguards::stop::{Connection, Traffic};

use crate::container::Containers;
use crate::container::lifecycle::process::has_stop_handler;
use crate::record::{Container, Status};

impl Containers<'_> {
    /// Whether the process that gets the container's stop signal has a handler for it. Behind an
    /// init, that is the init's child. A shell without a trap passes no signal on.
    pub fn handles_stop_signal(&self, container: &Container) -> bool {
        let first = container.state.pid;
        first.is_some_and(|first| has_stop_handler(self.base, &container.record, first))
    }
}

impl Container {
    /// Counts the connections of a container that has been draining for `waited`. `is_ingress` says
    /// which clients may be an ingress. A paused container has none that could end.
    pub fn traffic(&self, waited: Duration, is_ingress: impl Fn(IpAddr) -> bool) -> Traffic {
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
        !self.endpoints.is_empty()
            && self.record.spec.ports.is_empty()
            && self.listening_ports().is_empty()
    }
}
