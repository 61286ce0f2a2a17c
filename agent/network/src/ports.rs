//! Reserving host ports: a bound socket that never listens makes the port "in use" for everybody else, without a
//! process that passes the data on. A port of every address is reserved for IPv6 as well: a process that listens there would be who answers
//! at `localhost`.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddrV4, SocketAddrV6};
use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, SockFlag, SockType, SockaddrIn, SockaddrIn6, bind, connect, getsockname,
    setsockopt, socket, sockopt,
};

use crate::conflict::{self, PortUse};
use crate::error::{Error, Holder, Result};
use crate::model::PortMapping;
use crate::networks::Networks;
use crate::protocol::Protocol;
use crate::rootless;

impl Networks {
    /// Reserves host ports: binds a socket for each mapping (never listening), so that this host's processes and
    /// other endpoints see the port as taken, and chooses a port where the mapping says 0. The mappings come back in
    /// the same order with every host port filled in. Keep the descriptors (close-on-exec) as long as the endpoint.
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
            let (reserved, host_port) = self.reserve(mapping)?;
            sockets.extend(match self.rootless {
                Some(_) => rootless::share_with_uplink(reserved, mapping.protocol)?,
                None => reserved,
            });
            chosen.push(PortMapping {
                host_port,
                ..*mapping
            });
        }
        Ok((sockets, chosen))
    }

    /// Whether somebody on this host waits at a port to be spoken to, be it the calling process. One whose end of a
    /// connection happens to have that port doesn't; a port that is reserved isn't waited at.
    pub fn is_listened_on(&self, protocol: Protocol, port: u16) -> bool {
        conflict::is_listened_on(protocol, port)
    }

    fn reserve(&self, mapping: &PortMapping) -> Result<(Vec<OwnedFd>, u16)> {
        let errno = match bound(mapping, false) {
            Ok(reserved) => return Ok(reserved),
            Err(errno) => errno,
        };
        let address = mapping.host().unwrap_or(Ipv4Addr::UNSPECIFIED);
        let (port, protocol) = (mapping.host_port, mapping.protocol);
        match errno {
            Errno::EADDRINUSE => match conflict::find(mapping, &self.endpoints()?) {
                // The uplink may still have connections to the port's previous owner.
                PortUse::By(Holder::Process { .. }) | PortUse::Unknown
                    if self.rootless.is_some()
                        && protocol == Protocol::Tcp
                        && let Ok(reserved) = bound(mapping, true) =>
                {
                    Ok(reserved)
                }
                PortUse::By(holder) => Err(Error::PortTaken {
                    address,
                    port,
                    protocol,
                    holder: Some(holder),
                }),
                PortUse::TimeWait if let Ok(reserved) = bound(mapping, true) => Ok(reserved),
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
            Errno::EADDRNOTAVAIL => Err(Error::NoSuchHostAddress {
                address,
                port,
                protocol,
            }),
            errno => Err(Error::system(
                "reserve port",
                format_args!("{address}:{port}/{protocol}"),
            )(errno)),
        }
    }
}

/// How often a port is chosen that is free for IPv4, and then isn't for IPv6.
const CHOICES: usize = 100;
/// The port of a service that never answers.
const DISCARD: u16 = 9;

/// Bound sockets and their port. `past_closed` binds over connections that are closed already; not for every bind,
/// since a process that does the same could then take the port from us.
fn bound(mapping: &PortMapping, past_closed: bool) -> Result<(Vec<OwnedFd>, u16), Errno> {
    let mut chosen = 0;
    loop {
        let (ipv4, port) = bound_ipv4(mapping, past_closed)?;
        if mapping.host().is_some() {
            return Ok((vec![ipv4], port));
        }
        match bound_ipv6(mapping.protocol, port, past_closed) {
            Ok(ipv6) => return Ok((vec![ipv4, ipv6], port)),
            Err(Errno::EADDRINUSE) if mapping.host_port == 0 && chosen < CHOICES => chosen += 1,
            Err(errno @ Errno::EADDRINUSE) => return Err(errno),
            // This host has no IPv6.
            Err(_) => return Ok((vec![ipv4], port)),
        }
    }
}

fn bound_ipv4(mapping: &PortMapping, past_closed: bool) -> Result<(OwnedFd, u16), Errno> {
    let socket = unbound(AddressFamily::Inet, mapping.protocol, past_closed)?;
    let address = mapping.host().unwrap_or(Ipv4Addr::UNSPECIFIED);
    bind(
        socket.as_raw_fd(),
        &SockaddrIn::from(SocketAddrV4::new(address, mapping.host_port)),
    )?;
    let port = getsockname::<SockaddrIn>(socket.as_raw_fd())?.port();
    Ok((socket, port))
}

fn bound_ipv6(protocol: Protocol, port: u16, past_closed: bool) -> Result<OwnedFd, Errno> {
    let socket = unbound(AddressFamily::Inet6, protocol, past_closed)?;
    setsockopt(&socket, sockopt::Ipv6V6Only, &true)?;
    let address = SocketAddrV6::new(Ipv6Addr::UNSPECIFIED, port, 0, 0);
    bind(socket.as_raw_fd(), &SockaddrIn6::from(address))?;
    if protocol == Protocol::Udp {
        // It would take in what clients send to `localhost`, and nobody would read it. Connected to nobody it is passed by: they are
        // refused, and try IPv4.
        let nobody = SocketAddrV6::new(Ipv6Addr::LOCALHOST, DISCARD, 0, 0);
        connect(socket.as_raw_fd(), &SockaddrIn6::from(nobody))?;
    }
    Ok(socket)
}

fn unbound(family: AddressFamily, protocol: Protocol, past_closed: bool) -> Result<OwnedFd, Errno> {
    let kind = match protocol {
        Protocol::Tcp => SockType::Stream,
        Protocol::Udp => SockType::Datagram,
    };
    let socket = socket(family, kind, SockFlag::SOCK_CLOEXEC, None)?;
    if past_closed {
        setsockopt(&socket, sockopt::ReuseAddr, &true)?;
    }
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;
    use std::net::UdpSocket;
    use std::time::Duration;

    use super::*;

    #[test]
    fn who_asks_a_reserved_udp_port_by_ipv6_is_refused() {
        let mapping = PortMapping {
            host_ip: None,
            host_port: 0,
            container_port: 53,
            protocol: Protocol::Udp,
        };
        let (_held, port) = bound(&mapping, false).unwrap();
        let Ok(client) = UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)) else {
            println!("skipped: no IPv6 here");
            return;
        };
        client
            .set_read_timeout(Some(Duration::from_secs(5)))
            .unwrap();
        client.connect((Ipv6Addr::LOCALHOST, port)).unwrap();
        client.send(b"?").unwrap();
        let refused = client.recv(&mut [0]).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
        let other = UdpSocket::bind((Ipv6Addr::LOCALHOST, port));
        assert_eq!(other.unwrap_err().kind(), ErrorKind::AddrInUse);
    }
}
