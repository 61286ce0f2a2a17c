//! Ports that are published on every node. Each belongs to one service, except HTTP ports, where
//! the host and path of a request select the service.

use std::collections::BTreeMap;

use super::error::AllocationError;
use model::{PortProtocol, PortSpec, PublishMode, Service};

use super::is_published;

/// The range for ports without a requested number.
const DYNAMIC_PORTS: std::ops::RangeInclusive<u32> = 30_000..=32_767;

/// The published ports, each with the service that it belongs to.
#[derive(Default)]
pub(super) struct Ports {
    taken: BTreeMap<(i32, u32), PortOwner>,
}

/// A port's owner.
struct PortOwner {
    /// Name of the service.
    name: String,
    /// Whether others may have it too, for HTTP.
    shares: bool,
}

impl PortOwner {
    fn of(service: &Service, port: &PortSpec) -> Self {
        PortOwner {
            name: service.spec.name.clone(),
            shares: is_shareable(port),
        }
    }
}

impl Ports {
    /// Keeps the ports that a service was given and still requests. Its other ports become free.
    pub(super) fn keep(&mut self, service: &Service) {
        for port in kept_ports(service).into_iter().flatten() {
            self.taken
                .entry((port.protocol, port.published))
                .or_insert_with(|| PortOwner::of(service, &port));
        }
    }

    /// Allocates all ports of a service. The error says which one isn't available.
    pub(super) fn allocate(&mut self, service: &Service) -> Result<Vec<PortSpec>, AllocationError> {
        let name = &service.spec.name;
        let kept = kept_ports(service);
        let requested = &service.spec.endpoint.ports;
        let mut ports = Vec::new();
        let mut new = Vec::new();
        for (port, kept) in requested.iter().zip(kept) {
            let mut port = port.clone();
            if is_published(&port) {
                if let Some(kept) = kept {
                    port.published = kept.published;
                }
                if port.published == 0 {
                    port.published = self.lowest(port.protocol, &new)?;
                }
                let key = (port.protocol, port.published);
                match self.taken.get(&key) {
                    Some(other)
                        if other.name != *name && !(other.shares && is_shareable(&port)) =>
                    {
                        return Err(port_taken_error(&port, &other.name));
                    }
                    _ => new.push(key),
                }
            }
            ports.push(port);
        }
        for port in ports.iter().filter(|port| is_published(port)) {
            let key = (port.protocol, port.published);
            self.taken.insert(key, PortOwner::of(service, port));
        }
        Ok(ports)
    }

    fn lowest(&self, protocol: i32, new: &[(i32, u32)]) -> Result<u32, AllocationError> {
        DYNAMIC_PORTS
            .into_iter()
            .find(|port| {
                let key = (protocol, *port);
                !self.taken.contains_key(&key) && !new.contains(&key)
            })
            .ok_or_else(|| AllocationError::NoFreePort {
                first: *DYNAMIC_PORTS.start(),
                last: *DYNAMIC_PORTS.end(),
            })
    }
}

/// The error for a port that another service has.
pub(crate) fn port_taken_error(port: &PortSpec, holder: &str) -> AllocationError {
    let protocol = match port.protocol() {
        PortProtocol::Tcp => String::new(),
        _ => format!("/{}", protocol(port)),
    };
    AllocationError::PortTaken {
        port: port.published,
        protocol,
        holder: holder.to_owned(),
    }
}

/// Returns for each port that a service requests the port that it already has.
pub(crate) fn kept_ports(service: &Service) -> Vec<Option<PortSpec>> {
    let mut given: Vec<_> = service.allocation.ports.iter().collect();
    let requested = &service.spec.endpoint.ports;
    let answers = |requested: &PortSpec, given: &PortSpec| {
        is_published(requested)
            && requested.mode == given.mode
            && requested.protocol == given.protocol
            && requested.target == given.target
            && given.published != 0
            && match requested.published {
                0 => DYNAMIC_PORTS.contains(&given.published),
                published => published == given.published,
            }
    };
    // Ports with a requested number are matched first.
    let mut kept = vec![None; requested.len()];
    let by_number = |chosen: bool| {
        let ports = requested.iter().enumerate();
        ports.filter(move |(_, port)| (port.published == 0) == chosen)
    };
    for (at, port) in by_number(false).chain(by_number(true)) {
        if let Some(found) = given.iter().position(|given| answers(port, given)) {
            kept[at] = Some(given.remove(found).clone());
        }
    }
    kept
}

/// Whether several services can use the same port.
pub(crate) fn is_shareable(port: &PortSpec) -> bool {
    port.mode() == PublishMode::Http
}

/// `tcp`, `udp` or `sctp`.
pub(super) fn protocol(port: &PortSpec) -> &'static str {
    match port.protocol() {
        PortProtocol::Tcp => "tcp",
        PortProtocol::Udp => "udp",
        PortProtocol::Sctp => "sctp",
    }
}
