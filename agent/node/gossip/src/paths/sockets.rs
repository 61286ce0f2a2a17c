//! The sockets that probes use beside the gossip port.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use socket2::{Domain, Protocol, SockFilter, Socket, Type};
use tokio::net::{TcpStream, UdpSocket};

/// The bytes that the IP and UDP headers add to a datagram.
pub(crate) const HEADERS: usize = 28;

/// Begins a datagram to the port of an overlay link. Neither VXLAN nor WireGuard takes a packet
/// that starts with zeros, so it is dropped if the port is in use.
const PREFIX: [u8; 8] = *b"\0\0\0\0path";
const UDP_HEADER: usize = 8;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends a datagram out of the network interface with this name, whatever the routes say.
pub(crate) fn send_through(link: &str, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
    let socket = Socket::new(Domain::for_address(to), Type::DGRAM.nonblocking(), None)?;
    socket.bind_device(Some(link.as_bytes()))?;
    socket.send_to(datagram, &to.into()).map(drop)
}

/// Sends a datagram that a [`PortListener`] sees. Its source port is a random one, as that of VXLAN
/// is, so no firewall takes it for an answer.
pub(crate) fn send_to_port(to: SocketAddr, message: &[u8]) -> io::Result<()> {
    let socket = Socket::new(Domain::for_address(to), Type::DGRAM.nonblocking(), None)?;
    let datagram = [&PREFIX, message].concat();
    socket.send_to(&datagram, &to.into()).map(drop)
}

/// Finds out whether a connection gets through to a host. A refusal does, and means that nothing
/// listens at the moment.
pub(crate) async fn reaches(to: SocketAddr) -> bool {
    match tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(to)).await {
        Ok(Ok(_)) => true,
        Ok(Err(error)) => error.kind() == io::ErrorKind::ConnectionRefused,
        Err(_) => false,
    }
}

/// Sees the probes to any UDP port of this host, after its firewall. It is a raw socket (raw(7)),
/// because the kernel has to be free to bind those ports for its tunnels.
pub(crate) struct PortListener(UdpSocket);

impl PortListener {
    /// Opens the socket, which needs `CAP_NET_RAW`.
    pub(crate) fn open() -> io::Result<PortListener> {
        let socket = Socket::new(Domain::IPV4, Type::RAW.nonblocking(), Some(Protocol::UDP))?;
        let [_, _, _, _, mark @ ..] = PREFIX;
        // A classic BPF program (bpf(4)), so that only probes are copied to this process.
        socket.attach_filter(&[
            // ldxb 4 * ([0] & 0xf): the length of the IP header
            SockFilter::new(0xb1, 0, 0, 0),
            // ld [x + 12]: the second word after the UDP header
            SockFilter::new(0x40, 0, 0, 12),
            // jeq mark; ret all; ret 0
            SockFilter::new(0x15, 0, 1, u32::from_be_bytes(mark)),
            SockFilter::new(0x06, 0, 0, u32::MAX),
            SockFilter::new(0x06, 0, 0, 0),
        ])?;
        socket.bind(&SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)).into())?;
        UdpSocket::from_std(socket.into()).map(PortListener)
    }

    /// Waits for the message of the next probe.
    pub(crate) async fn receive(&self) -> Vec<u8> {
        let mut packet = [0; 512];
        loop {
            let length = self.0.recv(&mut packet).await.unwrap_or(0);
            let ip_header = usize::from(packet[0] & 0xf) * 4;
            let payload = packet.get(ip_header + UDP_HEADER..length);
            if let Some(message) = payload.and_then(|payload| payload.strip_prefix(&PREFIX)) {
                return message.to_vec();
            }
        }
    }
}
