//! The sockets on which the programs of a container listen.

use std::collections::BTreeSet;

use diagnosis::ports::{Listener, Port, Transport};
use network::Protocol;

use super::Container;

/// The ports of a container that can be reached from outside it, in ascending order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenPorts {
    /// The ports that accept TCP connections.
    pub tcp: Vec<u16>,
    /// The ports that receive UDP datagrams.
    pub udp: Vec<u16>,
}

/// Reads the sockets of one run of a container again and again.
#[derive(Clone, Copy, Debug)]
pub struct SocketReader {
    /// Its first process, while it runs.
    pid: Option<i32>,
    /// Whether it runs without a network of its own.
    is_unconnected: bool,
}

impl SocketReader {
    /// Reads the open ports. There are none without a network of its own. Returns `None` if the
    /// sockets can't be read because the container doesn't run.
    pub fn open_ports(&self) -> Option<OpenPorts> {
        let mut open = OpenPorts::default();
        if self.is_unconnected {
            return Some(open);
        }
        for port in diagnosis::ports::reachable(&self.sockets()?) {
            match port.transport {
                Transport::Tcp => open.tcp.push(port.number),
                Transport::Udp => open.udp.push(port.number),
            }
        }
        Some(open)
    }

    /// Reads the sockets of its network namespace. Returns `None` if it doesn't run.
    pub fn sockets(&self) -> Option<Vec<Listener>> {
        let pid = self.pid?;
        let tcp = network::listeners(pid, Protocol::Tcp)?;
        let udp = network::listeners(pid, Protocol::Udp)?;

        let mut found = Vec::new();
        for (transport, sockets) in [(Transport::Tcp, tcp), (Transport::Udp, udp)] {
            found.extend(sockets.iter().map(|socket| Listener {
                port: Port {
                    transport,
                    number: socket.port(),
                },
                address: socket.ip(),
            }));
        }

        // These belong to the resolver.
        found.retain(|listener| listener.address != network::LOCAL_NAME_SERVER);
        found.sort();
        found.dedup();
        Some(found)
    }
}

impl Container {
    /// Returns the reader for the sockets of its current run.
    pub fn socket_reader(&self) -> SocketReader {
        SocketReader {
            pid: self.state.pid,
            is_unconnected: self.is_alive() && self.endpoints.is_empty(),
        }
    }

    /// Reads its [open ports](SocketReader::open_ports).
    pub fn open_ports(&self) -> Option<OpenPorts> {
        self.socket_reader().open_ports()
    }

    /// Reads its [sockets](SocketReader::sockets).
    pub fn sockets(&self) -> Option<Vec<Listener>> {
        self.socket_reader().sockets()
    }

    /// Reads the TCP ports that can be reached from outside it. It has none unless it runs with a
    /// network of its own.
    pub fn listening_ports(&self) -> BTreeSet<u16> {
        match self.state.pid {
            Some(pid) if self.is_alive() && !self.endpoints.is_empty() => {
                network::listening_ports(pid)
            }
            _ => BTreeSet::new(),
        }
    }
}
