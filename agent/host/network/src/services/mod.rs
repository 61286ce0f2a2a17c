//! The addresses of a service outlast its replicas, because programs such as nginx look up a name
//! only once.
//!
//! A name resolves to the replicas' own addresses. Each address stays reserved for its service
//! until the network has no endpoint left that could remember it. While its replica takes
//! no connections or is gone, new connections to it are *diverted* to one that does.
//!
//! They are translated in the namespace of each client. So servers see their clients' addresses,
//! the bridge needs no br_netfilter, and the host still reaches exactly the endpoint that it names.
//! So do the replicas of the service itself, which may form a cluster.
//!
//! - `service`: the state of each address, and where it leads. Pure.
//! - `clients`: writes that into the namespaces.

mod clients;
pub(crate) mod service;
#[cfg(test)]
mod tests;

use std::net::Ipv4Addr;

use jiff::Timestamp;

use crate::error::{Error, Result};
use crate::model::Endpoint;
use crate::networks::{DEFAULT_NETWORK, Networks};
use crate::sockets::listening_ports;
use clients::Client;
pub use service::{Replica, Role};
use service::{Service, Stage};

/// The result of [`Networks::update_services`].
#[derive(Debug)]
pub struct ServiceUpdate {
    /// Whether it must be repeated soon, because something may change without notice.
    pub is_pending: bool,
    /// The IDs whose rules could not be written.
    pub failures: Vec<(String, Error)>,
}

impl Networks {
    /// Returns whether any address is reserved for a service.
    pub fn has_services(&self) -> bool {
        self.state.services_file().exists()
    }

    /// Returns the address that an endpoint should ask for: its `former` one, unless that is
    /// reserved for another. A replica, given as the names of its service and of itself, reuses the
    /// addresses of its predecessors, so that updates don't fill the subnet.
    pub fn preferred_address(
        &self,
        network: &str,
        replica: Option<(&str, &str)>,
        former: Option<Ipv4Addr>,
    ) -> Result<Option<Ipv4Addr>> {
        if !self.has_services() {
            return Ok(former);
        }

        let mut unreserved = former;
        let mut own = Vec::new();
        for service in self.state.services_on(&self.get(network)?.id)? {
            unreserved = unreserved.filter(|ip| !service.addresses.contains_key(ip));
            for (ip, address) in &service.addresses {
                let is_free = matches!(address.stage, Stage::Ended { .. } | Stage::Vacant);
                if is_free && replica == Some((&service.name, &address.replica)) {
                    own.push(*ip);
                }
            }
        }

        let same = former.filter(|ip| own.contains(ip));
        Ok(same.or(own.first().copied()).or(unreserved))
    }

    /// Makes the addresses of all services lead to the replicas that take connections. `endpoints`
    /// are all of this host. Callers must take turns, from before they read them. `pid_of` returns
    /// a process in the namespace of an ID, once it has one.
    pub fn update_services(
        &self,
        endpoints: &[Endpoint],
        mut replicas: Vec<Replica<'_>>,
        pid_of: impl Fn(&str) -> Option<i32>,
    ) -> Result<ServiceUpdate> {
        // Other hosts give out and remember addresses on the other kinds of networks.
        let overlays = self.state.overlays()?;
        replicas.retain(|Replica { endpoint, .. }| {
            let is_overlay = overlays
                .iter()
                .any(|overlay| overlay.id == endpoint.network_id);
            endpoint.network != DEFAULT_NETWORK && !endpoint.is_direct() && !is_overlay
        });

        let stored = self.state.services()?;
        let mut next = stored.clone();
        let ports_of = |endpoint: &Endpoint| {
            pid_of(&endpoint.id)
                .map(listening_ports)
                .unwrap_or_default()
        };
        service::update(
            &mut next.services,
            endpoints,
            &replicas,
            &ports_of,
            Timestamp::now(),
        );

        let mut clients = Client::all(&next.services, endpoints, &replicas);
        next.written.retain(|id, _| clients.contains_key(id));
        clients.retain(|id, client| next.written.get(id).copied() != client.digest().map(Some));

        next.written
            .extend(clients.keys().map(|id| (id.clone(), None)));
        if next != stored {
            self.state.put_services(&next)?;
        }

        let announced = next.clone();
        let mut failures = Vec::new();
        // Closing a socket waits for the kernel's cleanup, so all are closed together.
        let mut sockets = Vec::new();

        for (id, client) in clients {
            match client.write() {
                Ok(Some(socket)) => {
                    sockets.push(socket);
                    match client.digest() {
                        Some(digest) => next.written.insert(id, Some(digest)),
                        None => next.written.remove(&id),
                    };
                }
                // Its process is just starting or ending.
                Ok(None) => {}
                Err(error) => failures.push((id, error)),
            }
        }
        if next != announced {
            self.state.put_services(&next)?;
        }

        // Published ports can't hold a connection, but can leave it to the other replicas.
        for replica in &replicas {
            let endpoint = replica.endpoint;
            let lags = next
                .services
                .iter()
                .any(|service| service.lags_behind(replica));
            if replica.role == Role::Serving
                && !endpoint.ports.is_empty()
                && endpoint.is_withdrawn != lags
                && let Err(error) = self.withdraw_ports(&endpoint.id, lags)
            {
                failures.push((endpoint.id.clone(), error));
            }
        }

        let is_pending = !failures.is_empty()
            || next.written.values().any(Option::is_none)
            || next.services.iter().any(Service::is_changing);
        Ok(ServiceUpdate {
            is_pending,
            failures,
        })
    }
}
