//! Whether a program listens on the ports that are published for it.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use crate::{Advice, Kind, Problem, Subject};

/// How long a program may take until it listens on any port.
const SILENT_LIMIT: Duration = Duration::from_secs(60);
/// How long a program may listen elsewhere only. Some open a port for administration first.
const ELSEWHERE_LIMIT: Duration = Duration::from_secs(20);

/// A port inside a container. It is displayed as `80/tcp`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Port {
    /// The protocol of the port.
    pub transport: Transport,
    /// The number of the port.
    pub number: u16,
}

/// The protocol of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Transport {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
}

/// A socket that accepts connections or datagrams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Listener {
    /// The port that the socket listens on.
    pub port: Port,
    /// The address that it is bound to.
    pub address: IpAddr,
}

/// Returns an entry for each published port that leads to no program. `age` is how long the
/// container had run when its sockets were read.
///
/// It is a problem only if no published port works, because images often have ports that their
/// configuration doesn't use. While the program may still be starting, it is [`Kind::Starting`].
pub fn check(
    subject: &Subject,
    published: &BTreeSet<Port>,
    listeners: &[Listener],
    age: Duration,
) -> Vec<Problem> {
    let open = reachable(listeners);
    let on_loopback = |port: &Port| listeners.iter().find(|listener| listener.port == *port);
    let listens_elsewhere =
        !open.is_empty() || published.iter().any(|port| on_loopback(port).is_some());
    let limit = if listens_elsewhere {
        ELSEWHERE_LIMIT
    } else {
        SILENT_LIMIT
    };
    let kind = if !published.is_disjoint(&open) {
        Kind::Detail
    } else if age < limit {
        Kind::Starting
    } else {
        Kind::Port
    };
    let describe = |port: &Port| {
        let (finding, advice) = match on_loopback(port) {
            Some(Listener { address, .. }) => (
                format!("the program listens only on {address}"),
                "let the program listen on 0.0.0.0".to_owned(),
            ),
            None if open.is_empty() => (
                "nothing listens on it".to_owned(),
                "wait if the program is still starting; otherwise check its settings".to_owned(),
            ),
            None => (
                "nothing listens on it".to_owned(),
                format!(
                    "the program listens on {}: publish that port, or change the program's",
                    list(&open)
                ),
            ),
        };
        let cause = format!("port {port} is published, but {finding} inside the container");
        Problem::new(subject.clone(), kind, cause).with_advice(Advice::text(advice))
    };
    published.difference(&open).map(describe).collect()
}

/// Returns the ports that can be reached from outside the container.
pub fn reachable(listeners: &[Listener]) -> BTreeSet<Port> {
    listeners
        .iter()
        .filter(|listener| !listener.address.to_canonical().is_loopback())
        .map(|listener| listener.port)
        .collect()
}

/// Formats ports as `80/tcp, 53/udp`.
pub fn list(ports: &BTreeSet<Port>) -> String {
    let words: Vec<String> = ports.iter().map(Port::to_string).collect();
    words.join(", ")
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.transport {
            Transport::Tcp => write!(f, "{}/tcp", self.number),
            Transport::Udp => write!(f, "{}/udp", self.number),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;

    fn tcp(number: u16) -> Port {
        Port {
            transport: Transport::Tcp,
            number,
        }
    }

    #[track_caller]
    fn expect(published: &[u16], sockets: &[&str], age_s: u64, expected: Option<(Kind, &str)>) {
        let listener = |text: &&str| {
            let socket: SocketAddr = text.parse().unwrap();
            Listener {
                port: tcp(socket.port()),
                address: socket.ip(),
            }
        };
        let listeners: Vec<Listener> = sockets.iter().map(listener).collect();
        let published = published.iter().copied().map(tcp).collect();
        let age = Duration::from_secs(age_s);
        match (
            &check(&Subject::Host, &published, &listeners, age)[..],
            expected,
        ) {
            ([], None) => {}
            ([found], Some((kind, words))) => {
                assert_eq!(found.kind, kind);
                assert!(found.to_string().contains(words), "{found}");
            }
            (found, _) => panic!("{found:?}"),
        }
    }

    #[test]
    fn a_program_that_no_published_port_reaches_is_a_problem_after_a_while() {
        use Kind::{Detail, Port, Starting};
        expect(&[80], &["[::]:80"], 99, None);
        expect(&[], &[], 99, None);
        expect(&[80], &[], 59, Some((Starting, "nothing listens")));
        expect(&[80], &[], 60, Some((Port, "nothing listens")));
        expect(&[80], &["127.0.0.11:53"], 59, Some((Starting, "wait")));
        expect(&[80], &["0.0.0.0:81"], 19, Some((Starting, "81/tcp")));
        expect(&[80], &["0.0.0.0:81"], 20, Some((Port, "81/tcp")));
        expect(&[80], &["127.0.0.1:80"], 20, Some((Port, "0.0.0.0")));
        expect(&[80], &["[::ffff:127.0.0.1]:80"], 20, Some((Port, "only")));
        expect(&[80, 443], &["0.0.0.0:80"], 99, Some((Detail, "443/tcp")));
    }
}
