//! Published ports that the kernel answers on, held by sockets that are bound and never listen: no
//! process of this node can take one without noticing.

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::OwnedFd;

use api::v1::Problem;
use fabric::{PublishedPort, takeover};
use network::{Error, Holder, Networks, Protocol};

/// A port of this node.
pub(super) type Port = (Protocol, u16);

/// Further ports are only checked, and the kernel answers on them all the same. Holding a large
/// range would use up the daemon's descriptors, and the ports for the node's own connections.
const MAX_HELD: usize = 4096;

/// The ports that are held.
#[derive(Debug, Default)]
pub(super) struct Reservations {
    held: BTreeMap<Port, Vec<OwnedFd>>,
}

/// Ports that others hold.
#[derive(Debug, Default)]
pub(super) struct PortConflicts {
    /// Ports that a local process or container holds, with the holder.
    pub(super) foreign: BTreeMap<Port, String>,
    /// Ports that could not be held, and on which this node answers all the same: one sentence
    /// each.
    pub(super) warnings: Vec<String>,
}

/// The port of the node.
pub(super) fn of(port: &PublishedPort) -> Port {
    (port.protocol, port.published)
}

impl Reservations {
    /// Releases all other ports.
    pub(super) fn keep(&mut self, wanted: &BTreeSet<Port>) {
        self.held.retain(|port, _| wanted.contains(port));
    }

    /// Holds these too; says which it can't.
    pub(super) fn hold(&mut self, networks: &Networks, wanted: &BTreeSet<Port>) -> PortConflicts {
        let mut taken = PortConflicts::default();
        for port in wanted {
            if self.held.contains_key(port) {
                continue;
            }
            match reserve(networks, *port) {
                Ok(_) if self.held.len() >= MAX_HELD => drop(self.held.insert(*port, Vec::new())),
                Ok(sockets) => drop(self.held.insert(*port, sockets)),
                Err(error) => {
                    let holder = match &error {
                        Error::PortTaken { holder, .. } => holder.as_ref(),
                        _ => None,
                    };
                    let is_ours = matches!(holder, Some(Holder::Endpoint(_) | Holder::Node(_)));
                    let is_foreign = is_ours || networks.is_listened_on(port.0, port.1);
                    let is_taken_over =
                        holder.is_some_and(|holder| takeover::is_allowed(networks, *port, holder));
                    if is_foreign && !is_taken_over {
                        let holder = holder.map(Holder::to_string);
                        let holder = holder.unwrap_or_else(|| "another process".to_owned());
                        taken.foreign.insert(*port, holder);
                    } else {
                        taken.warnings.push(format!(
                            "published {error}: this node still answers on it for the service"
                        ));
                    }
                }
            }
        }
        taken
    }
}

/// The problem for a port that is already in use.
pub(super) fn problem((protocol, port): Port, holder: &str, services: Vec<String>) -> Problem {
    Problem {
        about: services,
        text: format!(
            "port {port}/{protocol} is taken by {holder}: this node does not answer on it for the service"
        ),
        ..Problem::default()
    }
}

/// The proxy's ports that other processes hold, with the holder.
pub(super) fn kept_from_proxy(networks: &Networks, ports: &BTreeSet<u16>) -> BTreeMap<u16, String> {
    let holder = |port: &u16| match reserve(networks, (Protocol::Tcp, *port)) {
        Err(Error::PortTaken {
            holder: Some(holder),
            ..
        }) if !matches!(&holder, Holder::Process { command, .. } if command == PROXY) => {
            Some((*port, holder.to_string()))
        }
        _ => None,
    };
    ports.iter().filter_map(holder).collect()
}

/// The proxy's process, as /proc names it.
const PROXY: &str = "mini-ingress";

fn reserve(networks: &Networks, (protocol, port): Port) -> Result<Vec<OwnedFd>, Error> {
    networks.hold_port(protocol, port)
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, UdpSocket};

    use network::Options;

    use super::*;

    #[test]
    fn a_reserved_port_is_exclusive_and_a_conflict_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let networks = Networks::open(Options {
            data_root: dir.path().to_owned(),
            run_root: dir.path().to_owned(),
            resolver: Vec::new(),
        })
        .unwrap();
        let busy = TcpListener::bind("127.0.0.1:0").unwrap();
        let free = UdpSocket::bind("0.0.0.0:0").unwrap();
        let busy_port = busy.local_addr().unwrap().port();
        let free_port = free.local_addr().unwrap().port();
        drop(free);
        let wanted = BTreeSet::from([(Protocol::Tcp, busy_port), (Protocol::Udp, free_port)]);
        let mut reservations = Reservations::default();
        let taken = reservations.hold(&networks, &wanted);
        assert!(taken.foreign.keys().eq([&(Protocol::Tcp, busy_port)]));
        let problem = problem((Protocol::Tcp, busy_port), "process 1 (init)", Vec::new());
        let words = format!("port {busy_port}/tcp is taken by process 1 (init): ");
        assert!(problem.text.starts_with(&words), "{problem:?}");
        assert!(UdpSocket::bind(("0.0.0.0", free_port)).is_err());

        drop(busy);
        let taken = reservations.hold(&networks, &wanted);
        let is_held = taken.foreign.is_empty() && taken.warnings.is_empty();
        assert!(is_held, "{taken:?}");
        assert!(TcpListener::bind(("127.0.0.1", busy_port)).is_err());
        reservations.keep(&BTreeSet::from([(Protocol::Tcp, busy_port)]));
        assert!(UdpSocket::bind(("0.0.0.0", free_port)).is_ok());
        assert!(TcpListener::bind(("127.0.0.1", busy_port)).is_err());
    }
}
