//! Who holds a port that could not be bound.

use std::fs;
use std::net::IpAddr;
use std::path::Path;

use crate::error::Holder;
use crate::model::{Endpoint, PortMapping};
use crate::protocol::Protocol;
use crate::sock_diag::TIME_WAIT;
use crate::sockets;

/// The user of a port that is taken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum PortUse {
    /// A process or an endpoint holds it.
    By(Holder),
    /// Only closed connections (TIME_WAIT) use the port, which a listener may ignore.
    TimeWait,
    /// The user of the port can't be found out.
    Unknown,
}

/// Looks for the holder of the mapping's host port among our endpoints and this host's processes.
pub(crate) fn find(mapping: &PortMapping, endpoints: &[Endpoint]) -> PortUse {
    let ours = endpoints
        .iter()
        .find(|e| e.ports.iter().any(|p| collide(p, mapping)));
    if let Some(endpoint) = ours {
        return PortUse::By(Holder::Endpoint(endpoint.id.clone()));
    }
    let mut lingering = false;
    for socket in sockets::of_this_thread(mapping.protocol) {
        let local = socket.local;
        if local.port() != mapping.host_port || !may_collide(local.ip(), mapping.host_ip) {
            continue;
        }
        if socket.state == TIME_WAIT {
            lingering = true;
        } else if let Some(holder) = process_of(socket.inode) {
            return PortUse::By(holder);
        }
    }
    if lingering {
        PortUse::TimeWait
    } else {
        PortUse::Unknown
    }
}

/// Whether any process, including this one, listens on the port. The local port of a connection
/// doesn't count.
pub(crate) fn is_listened_on(protocol: Protocol, port: u16) -> bool {
    sockets::of_this_thread(protocol)
        .iter()
        .any(|socket| socket.local.port() == port && socket.listens(protocol))
}

/// Whether two mappings claim the same port.
pub(crate) fn collide(a: &PortMapping, b: &PortMapping) -> bool {
    let hosts = match (a.host_ip, b.host_ip) {
        (Some(a), Some(b)) => {
            a.is_ipv4() == b.is_ipv4() && (a == b || a.is_unspecified() || b.is_unspecified())
        }
        _ => true,
    };
    hosts && a.protocol == b.protocol && a.host_port == b.host_port
}

/// Whether a socket that is bound to one address can keep another from being bound. An IPv6 socket
/// may also take IPv4.
fn may_collide(bound: IpAddr, wanted: Option<IpAddr>) -> bool {
    match (bound, wanted) {
        (IpAddr::V4(has), Some(IpAddr::V4(wants))) => {
            has == wants || has.is_unspecified() || wants.is_unspecified()
        }
        (IpAddr::V4(_), Some(IpAddr::V6(_))) => false,
        _ => true,
    }
}

fn process_of(inode: u64) -> Option<Holder> {
    let wanted = format!("socket:[{inode}]");
    let own = std::process::id() as i32;
    for process in fs::read_dir("/proc").ok()?.flatten() {
        let Some(pid) = process
            .file_name()
            .to_str()
            .and_then(|name| name.parse().ok())
        else {
            continue;
        };
        if pid != own && holds(&process.path(), &wanted) {
            let command = fs::read_to_string(process.path().join("comm")).unwrap_or_default();
            return Some(Holder::Process {
                pid,
                command: command.trim().to_owned(),
            });
        }
    }
    None
}

fn holds(process: &Path, socket: &str) -> bool {
    let Ok(descriptors) = fs::read_dir(process.join("fd")) else {
        return false;
    };
    descriptors
        .flatten()
        .any(|fd| fs::read_link(fd.path()).is_ok_and(|target| target.as_os_str() == socket))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn collisions() {
        let mapping = |host: &str, port: u16, protocol| PortMapping {
            host_ip: host.parse().ok(),
            host_port: port,
            container_port: 1,
            protocol,
        };
        let any = mapping("", 80, Protocol::Tcp);
        let check = |b: PortMapping, expected: bool| {
            assert_eq!(collide(&any, &b), expected);
            assert_eq!(collide(&b, &any), expected);
        };
        check(any, true);
        check(mapping("0.0.0.0", 80, Protocol::Tcp), true);
        check(mapping("127.0.0.1", 80, Protocol::Tcp), true);
        check(mapping("", 80, Protocol::Udp), false);
        check(mapping("", 81, Protocol::Tcp), false);
        check(mapping("::1", 80, Protocol::Tcp), true);
        let of = |host| mapping(host, 80, Protocol::Tcp);
        assert!(collide(&of("::"), &of("::1")) && !collide(&of("::"), &of("0.0.0.0")));
        assert!(!collide(
            &mapping("10.0.0.1", 80, Protocol::Tcp),
            &mapping("10.0.0.2", 80, Protocol::Tcp)
        ));
    }

    #[test]
    fn listening_sockets_are_told_apart_from_connected_ones() {
        use std::net::{TcpListener, TcpStream, UdpSocket};
        let check = |protocol, port: u16, expected: bool| {
            assert_eq!(
                is_listened_on(protocol, port),
                expected,
                "{protocol} {port}"
            );
        };
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let talks = TcpStream::connect(server).unwrap();
        check(Protocol::Tcp, server.port(), true);
        check(Protocol::Tcp, talks.local_addr().unwrap().port(), false);
        let waits = UdpSocket::bind("127.0.0.1:0").unwrap();
        let own = waits.local_addr().unwrap().port();
        check(Protocol::Udp, own, true);
        waits.connect(server).unwrap();
        check(Protocol::Udp, own, false);
    }
}
