//! The sockets on which the programs of a container listen.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use diagnosis::ports::{Listener, Port, Transport};

use super::Container;

/// States in /proc/net/tcp and udp (linux/tcp_states.h). A UDP socket without a peer counts as
/// closed.
const LISTEN: &str = "0A";
const CLOSE: &str = "07";

/// The ports of a container that can be reached from outside it, in ascending order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenPorts {
    /// The ports that accept TCP connections.
    pub tcp: Vec<u16>,
    /// The ports that receive UDP datagrams.
    pub udp: Vec<u16>,
}

impl Container {
    /// Reads its open ports. It has none without a network of its own. Returns `None` if its
    /// sockets can't be read because it doesn't run.
    pub fn open_ports(&self) -> Option<OpenPorts> {
        let mut open = OpenPorts::default();
        if self.is_alive() && self.endpoints.is_empty() {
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
        let pid = self.state.pid?;
        let tcp = network::tcp_listeners(pid).ok();
        // The tables are slower, but need neither a privilege nor a kernel module.
        let tcp = tcp.or_else(|| read_tables(pid, Transport::Tcp))?;
        let udp = read_tables(pid, Transport::Udp)?;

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

/// Reads the listening sockets of a process's network namespace from /proc.
fn read_tables(pid: i32, transport: Transport) -> Option<Vec<SocketAddr>> {
    let [ipv4, ipv6] = match transport {
        Transport::Tcp => ["tcp", "tcp6"],
        Transport::Udp => ["udp", "udp6"],
    };
    let read = |name: &str| fs::read_to_string(format!("/proc/{pid}/net/{name}")).ok();

    let mut found = parse(&read(ipv4)?, transport);
    // A kernel may have no IPv6.
    if let Some(table) = read(ipv6) {
        found.extend(parse(&table, transport));
    }
    Some(found)
}

/// Reads a table such as /proc/net/tcp or udp6 (proc_net(5)).
fn parse(table: &str, transport: Transport) -> Vec<SocketAddr> {
    let listening = match transport {
        Transport::Tcp => LISTEN,
        Transport::Udp => CLOSE,
    };
    let listener = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [_, local, _, state, ..] if state == listening => address(local),
        _ => None,
    };
    table.lines().filter_map(listener).collect()
}

/// The kernel prints an address as 32-bit words in the processor's byte order.
fn address(text: &str) -> Option<SocketAddr> {
    let (ip, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for at in (0..ip.len()).step_by(8) {
        bytes.extend(
            u32::from_str_radix(ip.get(at..at + 8)?, 16)
                .ok()?
                .to_ne_bytes(),
        );
    }
    let ip: IpAddr = match <[u8; 4]>::try_from(bytes) {
        Ok(bytes) => Ipv4Addr::from(bytes).into(),
        Err(bytes) => Ipv6Addr::from(<[u8; 16]>::try_from(bytes).ok()?).into(),
    };
    Some(SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream, UdpSocket};

    use super::*;

    #[test]
    fn the_kernels_tables_are_read() {
        let read = |transport| read_tables(std::process::id().cast_signed(), transport).unwrap();
        let server = TcpListener::bind("127.0.0.9:0").unwrap();
        let client = TcpStream::connect(server.local_addr().unwrap()).unwrap();
        let datagrams = UdpSocket::bind("127.0.0.9:0").unwrap();
        let tcp = read(Transport::Tcp);
        assert!(tcp.contains(&server.local_addr().unwrap()));
        assert!(!tcp.contains(&client.local_addr().unwrap()));
        assert!(read(Transport::Udp).contains(&datagrams.local_addr().unwrap()));
        let last_word = u32::from_ne_bytes([0, 0, 0, 1]);
        let ipv6 = address(&format!("{last_word:032X}:0050"));
        assert_eq!(ipv6, "[::1]:80".parse().ok());
    }
}
