//! When a task that runs may get connections: when it listens where the tasks of its service did.
//! The workers of a cluster and `minictl up` on one host both decide by this rule.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::{PortProtocol, PortSpec};

/// How often a node repeats that a task is busy before it listens.
pub const BUSY_REPORT_INTERVAL: Duration = Duration::from_secs(10);
/// The longest time for which a task gets more time to listen because it is busy.
pub const MAX_BUSY_START: Duration = Duration::from_hours(2);

/// The ports that Linux gives to a socket that asks for any (`ip_local_port_range` in ip(7)).
const RANDOM_PORTS: RangeInclusive<u32> = 32768..=60999;
/// A task that has listened on new ports for this long has moved to them.
const MOVED_AFTER: Duration = Duration::from_secs(5);
/// A task that has listened on only some of the known ports for this long has dropped the others.
/// Many programs open a port for debugging or metrics well before their main one.
const DROPPED_AFTER: Duration = Duration::from_secs(30);

/// The sockets of a task that can be reached from outside it.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Listening {
    /// The TCP ports, in ascending order.
    #[prost(uint32, repeated, tag = "1")]
    pub tcp_ports: Vec<u32>,
    /// Whether it receives datagrams on a port that it has chosen.
    #[prost(bool, tag = "2")]
    pub has_udp_port: bool,
}

impl Listening {
    /// The most ports that are kept for a task.
    pub const MAX_PORTS: usize = 16;

    /// Describes a task with these ports, each in ascending order. TCP ports that look random only
    /// count if there are no others, as with gRPC's usual 50051.
    pub fn new(tcp_ports: &[u16], udp_ports: &[u16]) -> Listening {
        let is_chosen = |port: &u16| !RANDOM_PORTS.contains(&u32::from(*port));
        let has_chosen_port = tcp_ports.iter().any(is_chosen);

        Listening {
            tcp_ports: tcp_ports
                .iter()
                .filter(|port| is_chosen(port) || !has_chosen_port)
                .take(Listening::MAX_PORTS)
                .map(|port| u32::from(*port))
                .collect(),
            has_udp_port: udp_ports.iter().any(is_chosen),
        }
    }

    /// Whether a service whose tasks listen like this takes connections. One that doesn't, such as
    /// a scheduler, gains nothing if two versions run at once, and may do its work twice.
    pub fn takes_connections(&self, published: &[PortSpec]) -> bool {
        !self.tcp_ports.is_empty() || self.has_udp_port || !published.is_empty()
    }
}

/// Where a new task is expected to listen.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct ExpectedPorts {
    /// The TCP ports on which an earlier task of its service has listened.
    #[prost(uint32, repeated, tag = "1")]
    pub known: Vec<u32>,
    /// The TCP ports of the task that its service publishes.
    #[prost(uint32, repeated, tag = "2")]
    pub published: Vec<u32>,
}

impl ExpectedPorts {
    /// Returns what is expected of a task, given how an `earlier` one has listened.
    pub fn new(earlier: &Listening, published: &[PortSpec]) -> ExpectedPorts {
        ExpectedPorts {
            known: earlier.tcp_ports.clone(),
            published: published
                .iter()
                .filter(|port| port.protocol() == PortProtocol::Tcp)
                .map(|port| port.target)
                .filter(|port| !RANDOM_PORTS.contains(port))
                .collect(),
        }
    }

    /// Returns a port that a task still has to open; `None` if it may get connections.
    /// `listening_for` is the time since it opened its first port.
    pub fn awaited(&self, listening: &Listening, listening_for: Duration) -> Option<u32> {
        let is_open = |port: &u32| listening.tcp_ports.contains(port);
        let mut missing = self.known.iter().copied().filter(|port| !is_open(port));

        if let Some(port) = missing.clone().find(|port| self.published.contains(port)) {
            return Some(port);
        }
        if !self.known.is_empty()
            && let Some(port) = self.published.first()
            && !self.published.iter().any(is_open)
        {
            return Some(*port);
        }

        let mut open = listening.tcp_ports.iter();
        let max_wait = if listening.tcp_ports.is_empty() {
            Duration::MAX
        } else if open.any(|port| !self.known.contains(port) || self.published.contains(port)) {
            MOVED_AFTER
        } else {
            DROPPED_AFTER
        };
        missing.next().filter(|_| listening_for < max_wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_is_ready_when_it_listens_where_its_service_did() {
        type Ports = &'static [u16];
        // The known ports, the published ones, the open ones; the seconds until it is ready.
        let table: [(Ports, Ports, Ports, Option<u64>); 13] = [
            (&[], &[], &[], Some(0)),
            (&[], &[80], &[], Some(0)),
            (&[80], &[], &[80], Some(0)),
            (&[80], &[], &[], None),
            (&[80, 90], &[80], &[90], None),
            (&[3000], &[80], &[3000], None),
            (&[80], &[80, 443], &[80], Some(0)),
            (&[80], &[81], &[81], Some(5)),
            (&[80, 90], &[80], &[80], Some(5)),
            (&[5005, 8080], &[], &[5005], Some(30)),
            (&[80, 41234], &[], &[80, 39001], Some(0)),
            (&[50051], &[], &[], None),
            (&[41234], &[], &[39001], Some(5)),
        ];
        for (known, published, open, ready_after) in table {
            let expected = ExpectedPorts {
                known: Listening::new(known, &[]).tcp_ports,
                published: Listening::new(published, &[]).tcp_ports,
            };
            let listening = Listening::new(open, &[]);
            let awaited = |seconds| expected.awaited(&listening, Duration::from_secs(seconds));

            let found = (0..1000).find(|seconds| awaited(*seconds).is_none());
            assert_eq!(found, ready_after, "{expected:?} {open:?}");
        }
    }

    #[test]
    fn a_client_socket_takes_no_connections() {
        let takes = |tcp, udp| Listening::new(tcp, udp).takes_connections(&[]);
        assert!(takes(&[50051], &[]));
        assert!(takes(&[], &[53]));
        assert!(!takes(&[], &[41234]));
    }
}
