//! Published ports that the kernel answers on, held by sockets that are bound and never listen: no
//! process of this node can take one without noticing.
//!
//! The kernel can't translate IPv6 for tasks that have only IPv4. So the IPv6 socket of a port does
//! take clients, and this process forwards them to the IPv4 side.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::Ipv6Addr;
use std::os::fd::OwnedFd;

use api::v1::Problem;
use fabric::{Fabric, IpVersion, PublishedPort, takeover};
use network::{Error, ForwardedPort, Forwarder, Holder, Networks, Protocol};

/// A port of this node.
pub(super) type Port = (Protocol, u16);

/// The ports to hold, each with the address whose IPv6 clients it answers.
pub(super) type Wanted = BTreeMap<Port, Option<Ipv6Addr>>;

/// Further ports are only checked, and only the kernel answers on them. Holding a large range
/// would use up the daemon's descriptors, and the ports for the node's own connections.
const MAX_HELD: usize = 4096;

/// The ports that are held.
#[derive(Debug, Default)]
pub(super) struct Reservations {
    held: BTreeMap<Port, Reservation>,
    /// It is started for the first port that needs it.
    forwarder: Option<Forwarder>,
}

/// One port that is held.
#[derive(Debug, Default)]
struct Reservation {
    ipv6: Option<Ipv6Addr>,
    bound: Vec<OwnedFd>,
    forwarded: Vec<ForwardedPort>,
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

/// Returns the ports that a fabric publishes.
pub(super) fn wanted(fabric: &Fabric) -> Wanted {
    let mut wanted = Wanted::new();
    for port in fabric.services.values().flat_map(|service| &service.ports) {
        let ipv6 = wanted.entry(of(port)).or_default();
        if port.answers(IpVersion::V6) {
            *ipv6 = Some(if port.private {
                Ipv6Addr::LOCALHOST
            } else {
                Ipv6Addr::UNSPECIFIED
            });
        }
    }
    wanted
}

impl Reservations {
    /// Releases all other ports, and those that are wanted on another address.
    pub(super) fn keep(&mut self, wanted: &Wanted) {
        self.held
            .retain(|port, held| wanted.get(port) == Some(&held.ipv6));
    }

    /// Holds these too; says which it can't.
    pub(super) fn hold(&mut self, networks: &Networks, wanted: &Wanted) -> PortConflicts {
        let mut taken = PortConflicts::default();
        for (port, ipv6) in wanted {
            if self.held.contains_key(port) {
                continue;
            }
            let (protocol, number) = *port;
            match networks.hold_port(protocol, number, *ipv6) {
                Ok(sockets) => {
                    if let Err(error) = self.add(*port, *ipv6, sockets) {
                        taken.warnings.push(format!(
                            "published port {number}/{protocol} does not answer IPv6 clients: {error}"
                        ));
                    }
                }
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

    fn add(
        &mut self,
        port: Port,
        ipv6: Option<Ipv6Addr>,
        mut sockets: Vec<OwnedFd>,
    ) -> io::Result<()> {
        if self.held.len() >= MAX_HELD {
            sockets.clear();
        }

        let mut reservation = Reservation {
            ipv6,
            ..Reservation::default()
        };
        for socket in sockets {
            if network::forward_target(&socket).is_none() {
                reservation.bound.push(socket);
                continue;
            }
            let forwarder = match &mut self.forwarder {
                Some(forwarder) => forwarder,
                none => none.insert(Forwarder::start()?),
            };
            reservation.forwarded.push(forwarder.add(socket)?);
        }
        self.held.insert(port, reservation);
        Ok(())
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
    let hold = |port: u16| networks.hold_port(Protocol::Tcp, port, Some(Ipv6Addr::UNSPECIFIED));
    let holder = |port: &u16| match hold(*port) {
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
        let wanted = Wanted::from([
            ((Protocol::Tcp, busy_port), None),
            ((Protocol::Udp, free_port), None),
        ]);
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
        reservations.keep(&Wanted::from([((Protocol::Tcp, busy_port), None)]));
        assert!(UdpSocket::bind(("0.0.0.0", free_port)).is_ok());
        assert!(TcpListener::bind(("127.0.0.1", busy_port)).is_err());
    }
}
