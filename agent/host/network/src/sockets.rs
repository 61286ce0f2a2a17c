//! The sockets of a network namespace: which of them listen, and how many clients they have.
//!
//! TCP listeners come from [`sock_diag`] if possible. All else is read from the tables in
//! /proc/net (proc_net(5)). They need neither a privilege nor a kernel module, but reading those of
//! TCP takes milliseconds.

use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use crate::protocol::Protocol;
use crate::sock_diag::{self, CLOSE, CLOSE_WAIT, ESTABLISHED, LISTEN, SYN_RECV};

/// Returns the addresses that are listened on in the network namespace of a process; `None` if the
/// process has ended. A UDP socket listens unless it has a peer.
pub fn listeners(pid: i32, protocol: Protocol) -> Option<Vec<SocketAddr>> {
    if protocol == Protocol::Tcp
        && let Ok(addresses) = sock_diag::tcp_listeners(pid)
    {
        return Some(addresses);
    }

    let sockets = read_tables(&pid.to_string(), protocol)?;
    let listening = sockets.iter().filter(|socket| socket.listens(protocol));
    Some(listening.map(|socket| socket.local).collect())
}

/// Returns the TCP ports that can be reached from outside the network namespace of a process; none
/// if the process has ended.
pub fn listening_ports(pid: i32) -> BTreeSet<u16> {
    let addresses = listeners(pid, Protocol::Tcp).unwrap_or_default();
    let reachable = addresses.iter().filter(|address| !is_loopback(address));
    reachable.map(SocketAddr::port).collect()
}

/// Counts the connections to those ports that can still carry a request or an answer.
pub fn count_connections(pid: i32) -> usize {
    count_accepted(&read_tables(&pid.to_string(), Protocol::Tcp).unwrap_or_default())
}

/// Whether the network namespace of a process has a TCP connection to another one.
pub fn has_connection(pid: i32) -> bool {
    let sockets = read_tables(&pid.to_string(), Protocol::Tcp).unwrap_or_default();
    let mut sockets = sockets.iter();
    sockets.any(|socket| socket.state == ESTABLISHED && !is_loopback(&socket.local))
}

/// Whether a TCP connection from the network namespace of a process has ever been accepted, by the
/// counters of RFC 4022; `None` if they can't be read.
pub fn has_ever_connected(pid: i32) -> Option<bool> {
    let text = fs::read_to_string(format!("/proc/{pid}/net/snmp")).ok()?;
    let mut lines = text.lines().filter(|line| line.starts_with("Tcp:"));
    let (names, values) = (lines.next()?, lines.next()?);
    let counter = |wanted: &str| {
        let mut counters = names.split(' ').zip(values.split(' '));
        let (_, value) = counters.find(|(name, _)| *name == wanted)?;
        value.parse::<u64>().ok()
    };

    Some(counter("ActiveOpens")? > counter("AttemptFails")?)
}

/// Returns the sockets in the network namespace of the calling thread.
pub(crate) fn of_this_thread(protocol: Protocol) -> Vec<Socket> {
    read_tables("thread-self", protocol).unwrap_or_default()
}

/// A line of a table such as /proc/net/tcp.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Socket {
    pub(crate) local: SocketAddr,
    /// One of linux/tcp_states.h, also for UDP.
    pub(crate) state: u8,
    pub(crate) inode: u64,
}

impl Socket {
    /// Whether it waits for any client.
    pub(crate) fn listens(&self, protocol: Protocol) -> bool {
        match protocol {
            Protocol::Tcp => self.state == LISTEN,
            Protocol::Udp => self.state == CLOSE,
        }
    }
}

fn count_accepted(sockets: &[Socket]) -> usize {
    let reachable = || sockets.iter().filter(|socket| !is_loopback(&socket.local));
    let ports: BTreeSet<u16> = reachable()
        .filter(|socket| socket.listens(Protocol::Tcp))
        .map(|socket| socket.local.port())
        .collect();

    reachable()
        .filter(|socket| [ESTABLISHED, SYN_RECV, CLOSE_WAIT].contains(&socket.state))
        .filter(|socket| ports.contains(&socket.local.port()))
        .count()
}

fn is_loopback(address: &SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}

/// Reads the tables of IPv4 and IPv6. `process` is a directory of /proc.
fn read_tables(process: &str, protocol: Protocol) -> Option<Vec<Socket>> {
    let [ipv4, ipv6] = match protocol {
        Protocol::Tcp => ["tcp", "tcp6"],
        Protocol::Udp => ["udp", "udp6"],
    };
    let read = |name: &str| fs::read_to_string(format!("/proc/{process}/net/{name}")).ok();

    // A kernel may have no IPv6.
    let tables = read(ipv4)? + &read(ipv6).unwrap_or_default();
    Some(tables.lines().filter_map(parse_line).collect())
}

/// The fields are `sl local remote state ... inode`.
fn parse_line(line: &str) -> Option<Socket> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    Some(Socket {
        local: parse_address(fields.get(1)?)?,
        state: u8::from_str_radix(fields.get(3)?, 16).ok()?,
        inode: fields.get(9)?.parse().ok()?,
    })
}

/// The kernel prints an address as 32-bit words in the processor's byte order.
fn parse_address(text: &str) -> Option<SocketAddr> {
    let (ip, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for at in (0..ip.len()).step_by(8) {
        let word = u32::from_str_radix(ip.get(at..at + 8)?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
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

    use nix::unistd::gettid;

    use super::*;
    use crate::lab::in_own_netns;
    use crate::sock_diag::TIME_WAIT;

    #[test]
    fn both_sources_find_the_same_listeners() {
        let _outside = TcpListener::bind("0.0.0.0:0").unwrap();

        in_own_netns(|| {
            let addresses = ["127.0.0.9:80", "[::1]:81", "0.0.0.0:443", "[::]:5432"];
            let _listeners = addresses.map(|address| TcpListener::bind(address).unwrap());
            let _client = TcpStream::connect(addresses[0]).unwrap();
            let datagrams = UdpSocket::bind("127.0.0.9:53").unwrap();
            let expected: BTreeSet<SocketAddr> =
                addresses.map(|address| address.parse().unwrap()).into();
            let pid = gettid().as_raw();

            let from_netlink = sock_diag::tcp_listeners(pid).unwrap();
            assert_eq!(from_netlink.into_iter().collect::<BTreeSet<_>>(), expected);

            let from_tables: BTreeSet<SocketAddr> = of_this_thread(Protocol::Tcp)
                .iter()
                .filter(|socket| socket.listens(Protocol::Tcp))
                .map(|socket| socket.local)
                .collect();
            assert_eq!(from_tables, expected);

            assert_eq!(listening_ports(pid), [443, 5432].into());
            let bound = datagrams.local_addr().unwrap();
            assert_eq!(listeners(pid, Protocol::Udp), Some(vec![bound]));
        });
    }

    #[test]
    fn only_connections_from_outside_to_listeners_count() {
        let sockets = [
            ("0.0.0.0:80", LISTEN),
            ("127.0.0.1:9000", LISTEN),
            ("10.0.0.2:80", ESTABLISHED),
            ("10.0.0.2:80", CLOSE_WAIT),
            // Closed, from inside, and outgoing.
            ("10.0.0.2:80", TIME_WAIT),
            ("127.0.0.1:80", ESTABLISHED),
            ("[::ffff:127.0.0.1]:80", ESTABLISHED),
            ("10.0.0.2:40000", ESTABLISHED),
        ]
        .map(|(local, state)| Socket {
            local: local.parse().unwrap(),
            state,
            inode: 0,
        });
        assert_eq!(count_accepted(&sockets), 2);
    }

    #[test]
    fn a_line_has_an_address_a_state_and_an_inode() {
        let line = "0: 00000000:1F90 00000000:0000 0A 00000000:00000000 00:00000000 0 0 0 4711 1 0";
        let expected = Socket {
            local: "0.0.0.0:8080".parse().unwrap(),
            state: LISTEN,
            inode: 4711,
        };
        assert_eq!(parse_line(line), Some(expected));

        for other in ["sl local_address rem_address st", "nonsense", ""] {
            assert_eq!(parse_line(other), None, "{other}");
        }
    }
}
