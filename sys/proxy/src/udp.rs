//! The forwarded datagrams of one UDP client.

use std::io::{self, ErrorKind, IoSlice, IoSliceMut};
use std::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV4, UdpSocket};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::time::Instant;

use nix::cmsg_space;
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt,
    sockopt,
};

use crate::source;

/// The sender of a datagram, and the address of the host that it was sent to. Answers must come
/// from that address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Sender {
    from: SocketAddr,
    to: IpAddr,
}

/// Makes the kernel report the destination of each datagram, which [`receive`] needs.
pub(crate) fn prepare(port: &UdpSocket) -> io::Result<()> {
    match port.local_addr()? {
        SocketAddr::V4(_) => setsockopt(port, sockopt::Ipv4PacketInfo, &true)?,
        SocketAddr::V6(_) => setsockopt(port, sockopt::Ipv6RecvPacketInfo, &true)?,
    }
    port.set_nonblocking(true)
}

/// Receives a datagram at a port. Returns its length.
pub(crate) fn receive(port: &UdpSocket, buffer: &mut [u8]) -> io::Result<(usize, Sender)> {
    let mut control = cmsg_space!(libc::in6_pktinfo);
    let mut buffers = [IoSliceMut::new(buffer)];
    let fd = port.as_raw_fd();
    let flags = MsgFlags::empty();
    let message = recvmsg::<SockaddrStorage>(fd, &mut buffers, Some(&mut control), flags)?;
    let from = message.address.as_ref().and_then(socket_address);
    let to = message.cmsgs()?.find_map(destination);
    let (from, to) = from.zip(to).ok_or(ErrorKind::InvalidData)?;
    Ok((message.bytes, Sender { from, to }))
}

fn socket_address(address: &SockaddrStorage) -> Option<SocketAddr> {
    let ipv4 = address.as_sockaddr_in().map(|one| (*one).into());
    ipv4.or_else(|| address.as_sockaddr_in6().map(|one| (*one).into()))
}

fn destination(control: ControlMessageOwned) -> Option<IpAddr> {
    match control {
        ControlMessageOwned::Ipv4PacketInfo(info) => {
            Some(info.ipi_spec_dst.s_addr.to_ne_bytes().into())
        }
        ControlMessageOwned::Ipv6PacketInfo(info) => match Ipv6Addr::from(info.ipi6_addr.s6_addr) {
            // For an answer from the unspecified address, the kernel chooses one.
            group if group.is_multicast() => Some(Ipv6Addr::UNSPECIFIED.into()),
            address => Some(address.into()),
        },
        _ => None,
    }
}

/// Sends a datagram from a port to a client, or drops it.
fn send(port: &UdpSocket, datagram: &[u8], client: Sender) {
    let send_with = |source: ControlMessage<'_>| {
        let data = IoSlice::new(datagram);
        let to = SockaddrStorage::from(client.from);
        let _ = sendmsg(
            port.as_raw_fd(),
            &[data],
            &[source],
            MsgFlags::empty(),
            Some(&to),
        );
    };
    match client.to {
        IpAddr::V4(address) => send_with(ControlMessage::Ipv4PacketInfo(&libc::in_pktinfo {
            ipi_spec_dst: libc::in_addr {
                s_addr: u32::from_ne_bytes(address.octets()),
            },
            ipi_addr: libc::in_addr { s_addr: 0 },
            ipi_ifindex: 0,
        })),
        IpAddr::V6(address) => send_with(ControlMessage::Ipv6PacketInfo(&libc::in6_pktinfo {
            ipi6_addr: libc::in6_addr {
                s6_addr: address.octets(),
            },
            ipi6_ifindex: 0,
        })),
    }
}

/// A client, and the socket that stands for it towards the server.
#[derive(Debug)]
pub(crate) struct Flow {
    /// The token of the port that it uses.
    pub(crate) port: u64,
    pub(crate) target: SocketAddrV4,
    /// When a datagram was last forwarded, in either direction.
    pub(crate) used: Instant,
    client: Sender,
    server: UdpSocket,
}

impl Flow {
    pub(crate) fn open(
        port: u64,
        client: Sender,
        target: SocketAddrV4,
        now: Instant,
    ) -> io::Result<Flow> {
        let server = UdpSocket::bind((source::of(client.from.ip()), 0))?;
        server.connect(target)?;
        server.set_nonblocking(true)?;
        Ok(Flow {
            port,
            target,
            used: now,
            client,
            server,
        })
    }

    /// Sends a datagram to the server, or drops it.
    pub(crate) fn forward(&self, datagram: &[u8]) {
        let _ = self.server.send(datagram);
    }

    /// Sends one datagram of the server to the client, or drops it. Returns whether there may be
    /// more.
    pub(crate) fn answer(&mut self, port: &UdpSocket, buffer: &mut [u8], now: Instant) -> bool {
        let length = match self.server.recv(buffer) {
            Ok(length) => length,
            // Other errors report that an earlier datagram was refused.
            Err(error) => return error.kind() != ErrorKind::WouldBlock,
        };
        self.used = now;
        send(port, &buffer[..length], self.client);
        true
    }
}

impl AsFd for Flow {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.server.as_fd()
    }
}
