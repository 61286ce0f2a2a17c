//! Relays the published ports of the host to endpoints in the private network namespace.
//!
//! A socket belongs to the namespace in which it was created. So the caller binds the ports, and a
//! thread that has entered the private namespace runs the [`Proxy`]. An endpoint sees its gateway
//! for a client on the loopback, and the address of external clients for any other.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;
use std::{fmt, io, thread};

use nix::sys::socket::{
    AddressFamily, Backlog, SockFlag, SockType, SockaddrStorage, bind, listen, setsockopt, socket,
    sockopt,
};
use proxy::{PortId, Proxy};

use crate::error::{Error, Result};
use crate::model::Endpoint;
use crate::netns::Netns;
use crate::protocol::Protocol;
use crate::targets::targets;

/// The ports that can't be published, each as the ID of its endpoint and the reason.
pub(super) type Problems = Vec<(String, String)>;

/// The ports that are published now.
#[derive(Debug)]
pub(super) struct Relay {
    proxy: Arc<Mutex<Proxy>>,
    /// A port of all addresses has two sockets.
    ports: BTreeMap<HostPort, Vec<PortId>>,
}

impl Relay {
    /// Starts the thread in `netns`. It runs until the process exits.
    pub(super) fn start(netns: &File) -> Result<Relay> {
        let failed = || Error::system("start", "the relay of published ports");
        let proxy = Proxy::new().map_err(failed())?;
        let events = proxy.as_fd().try_clone_to_owned().map_err(failed())?;
        let proxy = Arc::new(Mutex::new(proxy));
        let shared = proxy.clone();
        // A new thread is in the namespace of the one that starts it.
        Netns::enter(netns, move || {
            let thread = thread::Builder::new().spawn(move || serve(&shared, &events));
            thread.map(drop).map_err(failed())
        })?;
        Ok(Relay {
            proxy,
            ports: BTreeMap::new(),
        })
    }

    /// Closes, redirects and opens ports, so that they are those of `endpoints`.
    pub(super) fn publish(&mut self, endpoints: &[Endpoint]) -> Problems {
        let wanted = targets(endpoints, |mapping| HostPort {
            address: mapping.host_ip,
            port: mapping.host_port,
            protocol: mapping.protocol,
        });
        let mut proxy = locked(&self.proxy);
        let unwanted = self
            .ports
            .extract_if(.., |port, _| !wanted.contains_key(port));
        for id in unwanted.flat_map(|(_, ids)| ids) {
            proxy.remove(id);
        }
        let mut problems = Problems::new();
        for (port, target) in wanted {
            if let Some(ids) = self.ports.get(&port) {
                for id in ids {
                    proxy.redirect(*id, target.address);
                }
                continue;
            }
            match open(&mut proxy, port, target.address) {
                Ok(ids) => drop(self.ports.insert(port, ids)),
                Err(error) => {
                    let problem = format!("can't publish port {port}: {}", error.kind());
                    problems.push((target.endpoint.id.clone(), problem));
                }
            }
        }
        problems
    }

    /// Lets clients read the rest of their data, but not for ever.
    pub(super) fn drain(self) {
        locked(&self.proxy).drain();
    }
}

fn serve(proxy: &Mutex<Proxy>, events: &OwnedFd) {
    loop {
        let timeout = locked(proxy).next_timeout(Instant::now());
        proxy::wait(events.as_fd(), timeout);
        locked(proxy).serve(true, Instant::now());
    }
}

fn locked(proxy: &Mutex<Proxy>) -> MutexGuard<'_, Proxy> {
    proxy.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A port of the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct HostPort {
    /// `None` stands for all addresses, of IPv4 and IPv6.
    address: Option<IpAddr>,
    port: u16,
    protocol: Protocol,
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let address = self.address.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        write!(
            f,
            "{}/{}",
            SocketAddr::new(address, self.port),
            self.protocol
        )
    }
}

fn open(proxy: &mut Proxy, port: HostPort, target: SocketAddrV4) -> io::Result<Vec<PortId>> {
    let mut add = |address: IpAddr| {
        let socket = bound(SocketAddr::new(address, port.port), port.protocol)?;
        proxy.add(socket, target)
    };
    let mut ids = vec![add(port.address.unwrap_or(Ipv4Addr::UNSPECIFIED.into()))?];
    if port.address.is_none() {
        // The host may have no IPv6.
        ids.extend(add(Ipv6Addr::UNSPECIFIED.into()));
    }
    Ok(ids)
}

fn bound(address: SocketAddr, protocol: Protocol) -> nix::Result<OwnedFd> {
    let family = match address {
        SocketAddr::V4(_) => AddressFamily::Inet,
        SocketAddr::V6(_) => AddressFamily::Inet6,
    };
    let kind = match protocol {
        Protocol::Tcp => SockType::Stream,
        Protocol::Udp => SockType::Datagram,
    };
    let socket = socket(family, kind, SockFlag::SOCK_CLOEXEC, None)?;
    if address.is_ipv6() {
        setsockopt(&socket, sockopt::Ipv6V6Only, &true)?;
    }
    // To share the port with the sockets that reserve it, and with connections of an earlier relay.
    setsockopt(&socket, sockopt::ReusePort, &true)?;
    setsockopt(&socket, sockopt::ReuseAddr, &(protocol == Protocol::Tcp))?;
    bind(socket.as_raw_fd(), &SockaddrStorage::from(address))?;
    if protocol == Protocol::Tcp {
        listen(&socket, Backlog::MAXCONN)?;
    }
    Ok(socket)
}
