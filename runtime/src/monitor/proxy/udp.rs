//! The forwarded datagrams of one UDP client.

use std::io::{self, ErrorKind, IoSlice, IoSliceMut};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddrV4, SocketAddrV6, UdpSocket};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::time::Instant;

use nix::cmsg_space;
use nix::errno::Errno;
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrIn6, recvmsg, sendmsg,
};

/// Who has sent a datagram, and to which address of the host. Answers must come from that address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Sender {
    from: SocketAddrV6,
    to: Ipv6Addr,
}

/// Receives a datagram at a port that has IPV6_RECVPKTINFO set. Returns its length.
pub(super) fn receive(port: &UdpSocket, buffer: &mut [u8]) -> Result<(usize, Sender), Errno> {
    let mut control = cmsg_space!(libc::in6_pktinfo);
    let mut buffers = [IoSliceMut::new(buffer)];
    let (fd, flags) = (port.as_raw_fd(), MsgFlags::empty());
    let message = recvmsg::<SockaddrIn6>(fd, &mut buffers, Some(&mut control), flags)?;
    let to = message.cmsgs()?.find_map(|control| match control {
        ControlMessageOwned::Ipv6PacketInfo(info) => Some(Ipv6Addr::from(info.ipi6_addr.s6_addr)),
        _ => None,
    });
    let sender = Sender {
        from: message.address.ok_or(Errno::EDESTADDRREQ)?.into(),
        // For an answer from the unspecified address, the kernel chooses one.
        to: to
            .filter(|to| !to.is_multicast())
            .unwrap_or(Ipv6Addr::UNSPECIFIED),
    };
    Ok((message.bytes, sender))
}

/// A client, and the socket that stands for it towards the server.
#[derive(Debug)]
pub(super) struct Flow {
    /// The index of the port that it uses.
    pub(super) port: usize,
    /// When a datagram was last forwarded, in either direction.
    pub(super) used: Instant,
    client: Sender,
    server: UdpSocket,
}

impl Flow {
    pub(super) fn open(
        port: usize,
        client: Sender,
        target: SocketAddrV4,
        now: Instant,
    ) -> io::Result<Flow> {
        let server = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
        server.connect(target)?;
        server.set_nonblocking(true)?;
        Ok(Flow {
            port,
            used: now,
            client,
            server,
        })
    }

    /// Sends a datagram to the server, or drops it.
    pub(super) fn forward(&self, datagram: &[u8]) {
        let _ = self.server.send(datagram);
    }

    /// Sends one datagram of the server to the client, or drops it. Returns whether there may be more.
    pub(super) fn answer(&mut self, port: &UdpSocket, buffer: &mut [u8], now: Instant) -> bool {
        let length = match self.server.recv(buffer) {
            Ok(length) => length,
            // Other errors report that an earlier datagram was refused.
            Err(error) => return error.kind() != ErrorKind::WouldBlock,
        };
        self.used = now;
        let source = libc::in6_pktinfo {
            ipi6_addr: libc::in6_addr {
                s6_addr: self.client.to.octets(),
            },
            ipi6_ifindex: 0,
        };
        let _ = sendmsg(
            port.as_raw_fd(),
            &[IoSlice::new(&buffer[..length])],
            &[ControlMessage::Ipv6PacketInfo(&source)],
            MsgFlags::empty(),
            Some(&SockaddrIn6::from(self.client.from)),
        );
        true
    }
}

impl AsFd for Flow {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.server.as_fd()
    }
}
