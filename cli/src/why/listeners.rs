//! The sockets on which a container listens, and whether they fit its published ports. Pure.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use engine::Protocol;

use super::report::Finding;

/// States in /proc/net/tcp and udp (linux/tcp_states.h). A UDP socket without a peer counts as
/// closed.
const LISTEN: &str = "0A";
const CLOSE: &str = "07";

/// A socket that accepts connections or datagrams.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Listener {
    pub(super) protocol: Protocol,
    pub(super) address: SocketAddr,
}

impl Listener {
    fn is_loopback(&self) -> bool {
        self.address.ip().to_canonical().is_loopback()
    }
}

/// Reads a table such as /proc/net/tcp or udp6 (proc_net(5)).
pub(super) fn parse(table: &str, protocol: Protocol) -> Vec<Listener> {
    let listening = match protocol {
        Protocol::Tcp => LISTEN,
        Protocol::Udp => CLOSE,
    };
    let listener = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [_, local, _, state, ..] if state == listening => {
            address(local).map(|address| Listener { protocol, address })
        }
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

/// The problem if requests to a published port of a container reach no program.
pub(super) fn check_port(listeners: &[Listener], port: u16, protocol: Protocol) -> Option<Finding> {
    let mut on_port = listeners.to_vec();
    on_port.retain(|it| it.protocol == protocol && it.address.port() == port);
    if !on_port.iter().all(Listener::is_loopback) {
        return None;
    }
    if let Some(Listener { address, .. }) = on_port.first() {
        return Some(Finding::problem(
            format!(
                "port {port}/{protocol} is published, but the program listens only on {address} inside the container"
            ),
            "let the program listen on 0.0.0.0",
        ));
    }
    let advice = match reachable_ports(listeners) {
        Some(ports) => {
            format!("the program listens on {ports}: publish that port, or change the program's")
        }
        None => "wait if the program is still starting; otherwise check its settings".to_owned(),
    };
    let text = format!(
        "port {port}/{protocol} is published, but nothing listens on it inside the container"
    );
    Some(Finding::problem(text, advice))
}

/// The ports that can be reached from outside the container, such as `80/tcp, 53/udp`; `None` if
/// there are none.
pub(super) fn reachable_ports(listeners: &[Listener]) -> Option<String> {
    let reachable = listeners.iter().filter(|it| !it.is_loopback());
    let mut ports: Vec<_> = reachable
        .map(|it| (it.protocol, it.address.port()))
        .collect();
    ports.sort();
    ports.dedup();
    let words = ports
        .iter()
        .map(|(protocol, port)| format!("{port}/{protocol}"));
    Some(words.collect::<Vec<_>>().join(", ")).filter(|words| !words.is_empty())
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream, UdpSocket};

    use super::*;

    #[test]
    fn the_kernels_tables_are_read() {
        let read = |name: &str, protocol| {
            let table = std::fs::read_to_string(format!("/proc/net/{name}")).unwrap();
            let listeners = parse(&table, protocol);
            listeners.iter().map(|it| it.address).collect::<Vec<_>>()
        };
        let server = TcpListener::bind("127.0.0.9:0").unwrap();
        let client = TcpStream::connect(server.local_addr().unwrap()).unwrap();
        let datagrams = UdpSocket::bind("127.0.0.9:0").unwrap();
        let tcp = read("tcp", Protocol::Tcp);
        assert!(tcp.contains(&server.local_addr().unwrap()));
        assert!(!tcp.contains(&client.local_addr().unwrap()));
        assert!(read("udp", Protocol::Udp).contains(&datagrams.local_addr().unwrap()));
        let last_word = u32::from_ne_bytes([0, 0, 0, 1]);
        let ipv6 = address(&format!("{last_word:032X}:0050"));
        assert_eq!(ipv6, "[::1]:80".parse().ok());
    }
}
