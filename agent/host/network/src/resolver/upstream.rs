//! Name servers for names that are not of our networks, and the network from which they are asked.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::net::{IpAddr, SocketAddr, TcpStream, UdpSocket};
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rustix::net::sockopt::{Timeout, set_socket_timeout};
use sys::files::if_there;

use super::channel::{self, Request};
use super::zone::Zone;
use crate::linger::number_of;
use crate::model::Endpoint;
use crate::netns::Netns;

const PORT: u16 = 53;

/// Where a query is forwarded to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Upstream {
    /// The name servers, in the order in which they are asked.
    pub(crate) servers: Vec<IpAddr>,
    /// The client's network namespace where the servers are the client's own: they may be on a
    /// network that the host does not reach, or be the client itself.
    pub(crate) netns: Option<u64>,
    /// Whether the client has a way out, so that the host may ask servers in its place that need
    /// IPv6.
    way_out: bool,
}

impl Upstream {
    /// The client's own servers, or else the host's. One of our gateways in the list stands for the
    /// host's servers.
    pub(crate) fn of(zone: &Zone, is_ours: impl Fn(&IpAddr) -> bool, host: Vec<IpAddr>) -> Self {
        let without_ours = |mut servers: Vec<IpAddr>| {
            servers.retain(|server| !is_ours(server));
            servers
        };
        let own = without_ours(zone.dns.clone());
        match own.is_empty() {
            true if zone.way_out => Upstream {
                servers: without_ours(host),
                netns: None,
                way_out: true,
            },
            is_empty => Upstream {
                servers: own,
                netns: (!is_empty).then_some(zone.netns),
                way_out: zone.way_out,
            },
        }
    }

    /// A non-blocking socket that is connected to this server.
    pub(crate) fn udp(&self, server: IpAddr) -> io::Result<UdpSocket> {
        let socket = UdpSocket::from(self.reach(server, None)?);
        socket.set_nonblocking(true)?;
        Ok(socket)
    }

    /// A connection to this server.
    pub(crate) fn tcp(&self, server: IpAddr, max_wait: Duration) -> io::Result<TcpStream> {
        self.reach(server, Some(max_wait)).map(TcpStream::from)
    }

    /// Endpoints of this host's own networks may lack IPv6 that the host has: it stands in for
    /// them, as it does for what they send by IPv4.
    fn reach(&self, server: IpAddr, tcp_timeout: Option<Duration>) -> io::Result<OwnedFd> {
        let may_stand_in = self.netns.is_some() && server.is_ipv6() && self.way_out;
        match connect(self.netns, server, tcp_timeout) {
            Err(error) if may_stand_in && has_no_route(&error) => {
                connect(None, server, tcp_timeout)
            }
            other => other,
        }
    }
}

/// Connects from a namespace to a server: by TCP if there is a timeout for that, and else by UDP.
fn connect(
    netns: Option<u64>,
    server: IpAddr,
    tcp_timeout: Option<Duration>,
) -> io::Result<OwnedFd> {
    let mut sockets = channel::open(&Request::Socket {
        netns,
        is_ipv6: server.is_ipv6(),
        is_tcp: tcp_timeout.is_some(),
    })?;
    // The kernel drops a descriptor for which this process has no room.
    let socket = sockets.pop().ok_or(rustix::io::Errno::MFILE)?;
    set_socket_timeout(&socket, Timeout::Send, tcp_timeout)?;
    rustix::net::connect(&socket, &SocketAddr::from((server, PORT)))?;
    Ok(socket)
}

fn has_no_route(error: &io::Error) -> bool {
    matches!(
        error.raw_os_error(),
        Some(libc::ENETUNREACH | libc::EHOSTUNREACH | libc::EADDRNOTAVAIL | libc::EAFNOSUPPORT)
    )
}

/// Caches a process of each namespace. The namespace itself is not kept open, because that would
/// keep its links alive.
static SEEN: Mutex<BTreeMap<u64, u32>> = Mutex::new(BTreeMap::new());

/// Runs `work` in the namespace of an endpoint; `None` if its owner has ended.
pub(crate) fn inside<T: Send>(
    endpoint: &Endpoint,
    work: impl FnOnce() -> io::Result<T> + Send,
) -> io::Result<Option<T>> {
    // No process is in it yet while it is being connected. Later, the path may lead anywhere.
    let name = PathBuf::from(format!("net:[{}]", endpoint.netns));
    let path =
        Some(&endpoint.netns_path).filter(|path| path.read_link().is_ok_and(|to| to == name));
    let found = match path.map(File::open) {
        Some(Ok(file)) if number_of(&file).is_ok_and(|number| number == endpoint.netns) => {
            Some(file.into())
        }
        _ => if_there(namespace(endpoint.netns))?,
    };
    let enter = |netns| Netns::enter(netns, || Ok(work())).map_err(io::Error::other)?;
    found.map(enter).transpose()
}

/// The network namespace with this inode, by a process in it.
pub(super) fn namespace(inode: u64) -> io::Result<OwnedFd> {
    let mut seen = SEEN.lock().unwrap_or_else(PoisonError::into_inner);
    let open = |pid: u32| -> Option<OwnedFd> {
        let namespace = OwnedFd::from(File::open(path(pid)).ok()?);
        // The process may have ended, and its PID been reused.
        (number_of(&namespace).ok()? == inode).then_some(namespace)
    };
    if let Some(namespace) = seen.get(&inode).and_then(|pid| open(*pid)) {
        return Ok(namespace);
    }
    // All namespaces are noted, because a caller often needs many of them in a row.
    seen.clear();
    for entry in fs::read_dir("/proc")?.flatten() {
        if let Ok(pid) = entry.file_name().to_string_lossy().parse()
            && let Ok(namespace) = fs::metadata(path(pid))
        {
            seen.entry(namespace.ino()).or_insert(pid);
        }
    }
    if let Some(namespace) = seen.get(&inode).and_then(|pid| open(*pid)) {
        return Ok(namespace);
    }
    Err(io::Error::new(
        io::ErrorKind::NotFound,
        "nothing runs in the client's network",
    ))
}

fn path(pid: u32) -> String {
    format!("/proc/{pid}/ns/net")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn upstream_servers_are_chosen() {
        fn check(dns: &[&str], way_out: bool, expected: &[&str], from_client: bool) {
            let addresses = |texts: &[&str]| -> Vec<IpAddr> {
                texts.iter().map(|text| text.parse().unwrap()).collect()
            };
            let zone = Zone {
                dns: addresses(dns),
                netns: 7,
                way_out,
                ..Zone::default()
            };
            let host = addresses(&["10.0.0.1", "10.89.0.1"]);
            let ours = |server: &IpAddr| *server == addresses(&["10.89.0.1"])[0];
            let upstream = Upstream::of(&zone, ours, host);
            assert_eq!(upstream.servers, addresses(expected), "{dns:?} {way_out}");
            assert_eq!(
                upstream.netns,
                from_client.then_some(7),
                "{dns:?} {way_out}"
            );
        }
        check(&[], true, &["10.0.0.1"], false);
        check(&["9.9.9.9", "::1"], true, &["9.9.9.9", "::1"], true);
        check(&["9.9.9.9"], false, &["9.9.9.9"], true);
        check(&["10.89.0.1"], true, &["10.0.0.1"], false);
        check(&["10.89.0.1", "127.0.0.1"], true, &["127.0.0.1"], true);
        check(&["10.89.0.1"], false, &[], false);
    }

    #[test]
    fn a_namespace_is_found_by_who_is_in_it() {
        let own = File::open("/proc/self/ns/net").unwrap();
        let inode = number_of(&own).unwrap();
        for _ in 0..2 {
            assert_eq!(number_of(namespace(inode).unwrap()).unwrap(), inode);
        }
        assert!(namespace(1).is_err());
    }
}
