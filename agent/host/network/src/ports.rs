//! Reserving host ports. For IPv4, a bound socket that never listens makes the port "in use" for
//! other processes, without a process that passes the data on. For IPv6, the socket takes clients,
//! and its holder forwards them to the IPv4 side: see [`forward_target`].

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV4, SocketAddrV6};
use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, Backlog, SockFlag, SockType, SockaddrIn, SockaddrIn6, SockaddrStorage, bind,
    connect, getpeername, getsockname, getsockopt, listen, setsockopt, socket, sockopt,
};
use spec::own_ports::{self, RESOLVER_PORT};

use crate::conflict::{self, PortUse};
use crate::error::{Error, Holder, Result};
use crate::model::{PortMapping, loopback_for};
use crate::networks::Networks;
use crate::protocol::Protocol;
use crate::{rootless, sysctl};

impl Networks {
    /// Reserves host ports: binds a socket for each mapping, so that this host's processes and
    /// other endpoints see the port as taken, and chooses a port where the mapping says 0. The
    /// mappings come back in the same order with every host port filled in. Keep the descriptors
    /// (close-on-exec) as long as the endpoint, and forward the clients of those that have a
    /// [`forward_target`].
    pub fn reserve_ports(&self, ports: &[PortMapping]) -> Result<(Vec<OwnedFd>, Vec<PortMapping>)> {
        let mut sockets = Vec::with_capacity(ports.len());
        let mut chosen = Vec::with_capacity(ports.len());
        for mapping in ports {
            if let Some(twin) = chosen
                .iter()
                .find(|other| conflict::collide(other, mapping))
            {
                let reason = format!("the same host port is already asked for by {twin}");
                return Err(Error::Invalid {
                    what: "published port",
                    value: mapping.to_string(),
                    reason,
                });
            }
            // Without root, the uplink relays IPv6 as it does IPv4.
            let clients = match self.rootless {
                Some(_) => Ipv6Clients::Refused,
                None => Ipv6Clients::Forwarded,
            };
            let (reserved, mapping) = self.reserve(mapping, clients)?;
            sockets.extend(match self.rootless {
                Some(_) => rootless::share_with_uplink(reserved, mapping.protocol)?,
                None => reserved,
            });
            chosen.push(mapping);
        }
        Ok((sockets, chosen))
    }

    /// Reserves a port of every IPv4 address for something that the kernel answers by itself, such
    /// as a service. With `ipv6`, a second socket takes the clients of that address if this host
    /// has IPv6; it is for a [`Forwarder`](crate::Forwarder).
    pub fn hold_port(
        &self,
        protocol: Protocol,
        port: u16,
        ipv6: Option<Ipv6Addr>,
    ) -> Result<Vec<OwnedFd>> {
        let reserve_on = |address: IpAddr| {
            let mapping = PortMapping {
                host_ip: Some(address),
                host_port: port,
                container_port: port,
                protocol,
            };
            Ok(self.reserve(&mapping, Ipv6Clients::Forwarded)?.0)
        };

        let mut sockets: Vec<OwnedFd> = reserve_on(Ipv4Addr::UNSPECIFIED.into())?;
        match ipv6.map(|address| reserve_on(address.into())) {
            None | Some(Err(Error::NoSuchHostAddress { .. })) => {}
            Some(reserved) => sockets.extend(reserved?),
        }
        Ok(sockets)
    }

    /// Whether any process on this host, including this one, listens on a port. Local ports of
    /// connections and ports that are only reserved don't count.
    pub fn is_listened_on(&self, protocol: Protocol, port: u16) -> bool {
        conflict::is_listened_on(protocol, port)
    }

    fn reserve(
        &self,
        mapping: &PortMapping,
        clients: Ipv6Clients,
    ) -> Result<(Vec<OwnedFd>, PortMapping)> {
        let address = mapping.host_address().ip();
        let port = mapping.host_port;
        let protocol = mapping.protocol;
        if let Err(own) = own_ports::check_on_node(port, protocol.into())
            && self.state.is_node()?
        {
            return Err(Error::PortTaken {
                address,
                port,
                protocol,
                holder: Some(Holder::Node(own.purpose)),
            });
        }

        let errno = match bound(mapping, Reuse::No, clients) {
            Ok(reserved) => return Ok(reserved),
            Err(errno) => errno,
        };
        match errno {
            Errno::EADDRINUSE => match conflict::find(mapping, &self.endpoints()?) {
                // The uplink may still have connections to the port's previous owner.
                PortUse::By(Holder::Process { .. }) | PortUse::Unknown
                    if self.rootless.is_some()
                        && protocol == Protocol::Tcp
                        && let Ok(reserved) = bound(mapping, Reuse::PastClosed, clients) =>
                {
                    Ok(reserved)
                }
                PortUse::By(holder) => Err(Error::PortTaken {
                    address,
                    port,
                    protocol,
                    holder: Some(holder),
                }),
                PortUse::TimeWait
                    if let Ok(reserved) = bound(mapping, Reuse::PastClosed, clients) =>
                {
                    Ok(reserved)
                }
                PortUse::TimeWait | PortUse::Unknown => Err(Error::PortTaken {
                    address,
                    port,
                    protocol,
                    holder: None,
                }),
            },
            Errno::EACCES if self.rootless.is_some() => Err(Error::Rootless(format!(
                "port {port} can't be published without root: use a port from 1024 up, or ask root to run \
                 `sysctl net.ipv4.ip_unprivileged_port_start={port}`"
            ))),
            Errno::EADDRNOTAVAIL | Errno::EAFNOSUPPORT => Err(Error::NoSuchHostAddress {
                address,
                port,
                protocol,
            }),
            errno => Err(Error::system(
                "reserve port",
                format_args!("{}/{protocol}", mapping.host_address()),
            )(errno)),
        }
    }
}

/// Refuses to publish nearly all ports of the host's outgoing connections. The resolver, the
/// ingress and every download need these.
pub fn check_ephemeral_ports(ports: &[PortMapping]) -> Result<()> {
    let range = sysctl::ephemeral_ports()?;
    let most = range.len() * 9 / 10;
    for protocol in [Protocol::Tcp, Protocol::Udp] {
        let ports = ports.iter().filter(|port| port.protocol == protocol);
        if ports.filter(|port| range.contains(&port.host_port)).count() > most {
            return Err(Error::Invalid {
                what: "published ports in",
                value: format!("{}-{}/{protocol}", range.start(), range.end()),
                reason: format!(
                    "the host needs this range for outgoing connections; publish at most {most} of its ports"
                ),
            });
        }
    }
    Ok(())
}

/// How often to choose another port if one is free for IPv4 but not for IPv6.
const CHOICES: usize = 100;
/// The port of a service that never answers.
const DISCARD: u16 = 9;

/// What the IPv6 socket of a reserved port does with clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ipv6Clients {
    /// It takes them, to be forwarded.
    Forwarded,
    /// Clients are refused, and try IPv4.
    Refused,
}

/// Where the holder of a socket from [`Networks::reserve_ports`] must forward its clients to;
/// `None` if it takes no IPv6 clients. The target is the same port on a loopback address, so
/// clients reach whichever endpoint has the port at that moment.
pub fn forward_target(socket: &OwnedFd) -> Option<SocketAddrV4> {
    let address = getsockname::<SockaddrStorage>(socket.as_raw_fd()).ok()?;
    let address = address.as_sockaddr_in6()?;
    let takes_clients = match getsockopt(socket, sockopt::SockType).ok()? {
        SockType::Stream => getsockopt(socket, sockopt::AcceptConn).ok()?,
        _ => getpeername::<SockaddrIn6>(socket.as_raw_fd()).is_err(),
    };
    takes_clients.then(|| SocketAddrV4::new(loopback_for(address.ip()), address.port()))
}

/// What else may have a port that is bound. Usually nothing, since a process that allows the same
/// could then take the port from us.
#[derive(Clone, Copy)]
enum Reuse {
    No,
    /// Connections that are closed already.
    PastClosed,
}

/// Bound sockets, and the mapping as they have it.
fn bound(
    mapping: &PortMapping,
    reuse: Reuse,
    clients: Ipv6Clients,
) -> Result<(Vec<OwnedFd>, PortMapping), Errno> {
    let at = |host_ip, host_port| PortMapping {
        host_ip,
        host_port,
        ..*mapping
    };
    let ipv6 = |address, port| {
        let address = SocketAddrV6::new(address, port, 0, 0);
        bound_ipv6(mapping.protocol, address, reuse, clients)
    };
    if let Some(IpAddr::V6(address)) = mapping.host_ip {
        let socket = ipv6(address, mapping.host_port)?;
        let port = getsockname::<SockaddrIn6>(socket.as_raw_fd())?.port();
        return Ok((vec![socket], at(mapping.host_ip, port)));
    }
    let mut chosen = 0;
    loop {
        let (ipv4, port) = bound_ipv4(mapping, reuse)?;
        if mapping.host_ip.is_some() {
            return Ok((vec![ipv4], at(mapping.host_ip, port)));
        }
        match ipv6(Ipv6Addr::UNSPECIFIED, port) {
            Ok(ipv6) => return Ok((vec![ipv4, ipv6], at(None, port))),
            Err(Errno::EADDRINUSE) if mapping.host_port == 0 && chosen < CHOICES => chosen += 1,
            Err(errno @ Errno::EADDRINUSE) => return Err(errno),
            // This host has no IPv6.
            Err(_) => return Ok((vec![ipv4], at(Some(Ipv4Addr::UNSPECIFIED.into()), port))),
        }
    }
}

fn bound_ipv4(mapping: &PortMapping, reuse: Reuse) -> Result<(OwnedFd, u16), Errno> {
    let socket = unbound(AddressFamily::Inet, mapping.protocol, reuse)?;
    let address = match mapping.host() {
        Some(address) => address,
        // The resolver binds it on each gateway. One address is enough to keep others from
        // publishing it, and the kernel translates it on all of them.
        None if mapping.host_port == RESOLVER_PORT => Ipv4Addr::LOCALHOST,
        None => Ipv4Addr::UNSPECIFIED,
    };
    bind(
        socket.as_raw_fd(),
        &SockaddrIn::from(SocketAddrV4::new(address, mapping.host_port)),
    )?;
    let port = getsockname::<SockaddrIn>(socket.as_raw_fd())?.port();
    Ok((socket, port))
}

fn bound_ipv6(
    protocol: Protocol,
    address: SocketAddrV6,
    reuse: Reuse,
    clients: Ipv6Clients,
) -> Result<OwnedFd, Errno> {
    // No process can take the port from a listener. Its connections inherit the option, so that
    // they don't block the next one.
    let listens = protocol == Protocol::Tcp && clients == Ipv6Clients::Forwarded;
    let socket = unbound(AddressFamily::Inet6, protocol, reuse)?;
    if listens {
        setsockopt(&socket, sockopt::ReuseAddr, &true)?;
    }
    setsockopt(&socket, sockopt::Ipv6V6Only, &true)?;
    bind(socket.as_raw_fd(), &SockaddrIn6::from(address))?;
    if listens {
        listen(&socket, Backlog::MAXALLOWABLE)?;
    } else if protocol == Protocol::Udp && clients == Ipv6Clients::Refused {
        // The socket would swallow datagrams to `localhost`. Once it is connected to a dummy peer,
        // clients are refused, and try IPv4.
        let nobody = SocketAddrV6::new(Ipv6Addr::LOCALHOST, DISCARD, 0, 0);
        connect(socket.as_raw_fd(), &SockaddrIn6::from(nobody))?;
    }
    Ok(socket)
}

fn unbound(family: AddressFamily, protocol: Protocol, reuse: Reuse) -> Result<OwnedFd, Errno> {
    let kind = match protocol {
        Protocol::Tcp => SockType::Stream,
        Protocol::Udp => SockType::Datagram,
    };
    let socket = socket(family, kind, SockFlag::SOCK_CLOEXEC, None)?;
    match reuse {
        Reuse::No => {}
        Reuse::PastClosed => setsockopt(&socket, sockopt::ReuseAddr, &true)?,
    }
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;
    use std::net::UdpSocket;

    use super::*;

    #[test]
    fn a_reserved_udp_port_refuses_ipv6_clients() {
        let mapping = PortMapping {
            host_ip: None,
            host_port: 0,
            container_port: 53,
            protocol: Protocol::Udp,
        };
        let (_held, mapping) = bound(&mapping, Reuse::No, Ipv6Clients::Refused).unwrap();
        let port = mapping.host_port;
        let client = UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).expect("IPv6 on the loopback");
        client
            .set_read_timeout(Some(testkit::wait::timeout()))
            .unwrap();
        client.connect((Ipv6Addr::LOCALHOST, port)).unwrap();
        client.send(b"?").unwrap();
        let refused = client.recv(&mut [0]).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
        let other = UdpSocket::bind((Ipv6Addr::LOCALHOST, port));
        assert_eq!(other.unwrap_err().kind(), ErrorKind::AddrInUse);
    }
}
