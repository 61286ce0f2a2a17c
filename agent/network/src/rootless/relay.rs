//! Relays a published port of the host to an endpoint in the private network namespace.
//!
//! A socket belongs to the namespace in which it was created. So the port is bound first, and then served by a thread that has entered
//! the private namespace. The endpoint sees its gateway as the client.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sched::{CloneFlags, setns};
use nix::sys::socket::{
    AddressFamily, Backlog, SockFlag, SockType, SockaddrStorage, bind, listen, setsockopt, socket,
    sockopt,
};

use crate::protocol::Protocol;

/// Holds the largest datagram.
const BUFFER_SIZE: usize = 64 << 10;
const STACK_SIZE: usize = 128 << 10;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long clients may take to read the rest of their data after the last endpoint is gone.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);
/// The pause between two checks, and after running out of descriptors.
const PAUSE: Duration = Duration::from_millis(20);
/// The number of UDP clients that a port remembers. Another one displaces the client that was silent longest.
const MAX_UDP_CLIENTS: usize = 512;

/// A port of the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HostPort {
    /// `None` stands for all addresses, of IPv4 and IPv6.
    pub(super) address: Option<IpAddr>,
    pub(super) port: u16,
    pub(super) protocol: Protocol,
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

/// Counts the threads that still have data for a client: each holds a clone.
#[derive(Debug, Clone, Default)]
pub(super) struct Transfers(Arc<()>);

impl Transfers {
    /// Waits until all have ended, but not for ever.
    pub(super) fn wait(self) {
        let deadline = Instant::now() + DELIVERY_TIMEOUT;
        while Arc::strong_count(&self.0) > 1 && Instant::now() < deadline {
            thread::sleep(PAUSE);
        }
    }
}

/// The address that new clients are connected to.
#[derive(Debug, Clone)]
struct Target(Arc<Mutex<SocketAddr>>);

impl Target {
    fn get(&self) -> SocketAddr {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A port that is being relayed. Dropping it frees the port; open TCP connections continue.
#[derive(Debug)]
pub(super) struct Relay {
    target: Target,
    /// The thread ends when this is shut down.
    stop: UnixStream,
    thread: Option<JoinHandle<io::Result<()>>>,
}

impl Relay {
    /// Binds the port in the caller's namespace, and relays it to `target` in `netns`.
    pub(super) fn start(
        port: HostPort,
        target: SocketAddr,
        netns: &Arc<File>,
        transfers: &Transfers,
    ) -> io::Result<Relay> {
        let sockets = bind_all(port)?;
        let (stop, stopped) = UnixStream::pair()?;
        let target = Target(Arc::new(Mutex::new(target)));
        let (netns, shared, transfers) = (netns.clone(), target.clone(), transfers.clone());
        let thread = spawn(move || {
            setns(netns, CloneFlags::CLONE_NEWNET)?;
            match port.protocol {
                Protocol::Tcp => serve_tcp(sockets, &stopped, &shared, &transfers),
                Protocol::Udp => serve_udp(sockets, &stopped, &shared),
            }
        })?;
        Ok(Relay {
            target,
            stop,
            thread: Some(thread),
        })
    }

    /// Connects new clients to another address.
    pub(super) fn redirect(&self, target: SocketAddr) {
        *self.target.0.lock().unwrap_or_else(PoisonError::into_inner) = target;
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        // The thread may have ended already.
        let _ = self.stop.shutdown(Shutdown::Both);
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn bind_all(port: HostPort) -> io::Result<Vec<OwnedFd>> {
    let at = |address: IpAddr| bind_one(SocketAddr::new(address, port.port), port.protocol);
    if let Some(address) = port.address {
        return Ok(vec![at(address)?]);
    }
    let mut sockets = vec![at(Ipv4Addr::UNSPECIFIED.into())?];
    // The host may have no IPv6.
    sockets.extend(at(Ipv6Addr::UNSPECIFIED.into()));
    Ok(sockets)
}

fn bind_one(address: SocketAddr, protocol: Protocol) -> nix::Result<OwnedFd> {
    let family = match address {
        SocketAddr::V4(_) => AddressFamily::Inet,
        SocketAddr::V6(_) => AddressFamily::Inet6,
    };
    let kind = match protocol {
        Protocol::Tcp => SockType::Stream,
        Protocol::Udp => SockType::Datagram,
    };
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let socket = socket(family, kind, flags, None)?;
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

fn serve_tcp(
    sockets: Vec<OwnedFd>,
    stopped: &UnixStream,
    target: &Target,
    transfers: &Transfers,
) -> io::Result<()> {
    let listeners: Vec<TcpListener> = sockets.into_iter().map(Into::into).collect();
    while let Some(ready) = readable(stopped, listeners.iter().map(AsFd::as_fd))? {
        for index in ready {
            let (target, transfer) = (target.get(), transfers.clone());
            let accepted = listeners[index]
                .accept()
                .and_then(|(client, _)| spawn(move || relay_connection(&client, target, transfer)));
            if accepted.is_err_and(|error| error.kind() != io::ErrorKind::WouldBlock) {
                thread::sleep(PAUSE);
            }
        }
    }
    Ok(())
}

fn relay_connection(client: &TcpStream, target: SocketAddr, transfer: Transfers) -> io::Result<()> {
    let server = TcpStream::connect_timeout(&target, CONNECT_TIMEOUT)?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    thread::scope(|scope| {
        let builder = thread::Builder::new().stack_size(STACK_SIZE);
        builder.spawn_scoped(scope, || copy(client, &server))?;
        copy(&server, client);
        drop(transfer);
        Ok(())
    })
}

/// Copies one direction of a connection, and passes its end on.
fn copy(mut from: &TcpStream, mut to: &TcpStream) {
    let mut buffer = vec![0; BUFFER_SIZE];
    let how = loop {
        match from.read(&mut buffer) {
            Ok(0) => break Shutdown::Write,
            Ok(length) if to.write_all(&buffer[..length]).is_ok() => {}
            // The other direction may still have data from `to`, and ends by itself after that.
            Ok(_) => return,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            // This also wakes the thread of the other direction.
            Err(_) => break Shutdown::Both,
        }
    };
    // The peer may be gone.
    let _ = to.shutdown(how);
}

/// A UDP client has its own socket towards the endpoint, so that replies can be told apart.
struct UdpClient {
    socket: UdpSocket,
    /// The index of the host's socket that it sends to.
    via: usize,
    last_seen: Instant,
}

fn serve_udp(sockets: Vec<OwnedFd>, stopped: &UnixStream, target: &Target) -> io::Result<()> {
    let sockets: Vec<UdpSocket> = sockets.into_iter().map(Into::into).collect();
    let mut clients: BTreeMap<SocketAddr, UdpClient> = BTreeMap::new();
    let mut buffer = vec![0; BUFFER_SIZE];
    loop {
        let of_clients = clients.values().map(|client| &client.socket);
        let all = sockets.iter().chain(of_clients).map(AsFd::as_fd);
        let Some(ready) = readable(stopped, all)? else {
            return Ok(());
        };
        // Backwards, because the host's sockets add clients, which changes the indexes. Datagrams that can't be sent are lost.
        for index in ready.into_iter().rev() {
            if let Some(socket) = sockets.get(index) {
                if let Ok((length, from)) = socket.recv_from(&mut buffer) {
                    let _ = udp_client(&mut clients, from, index)
                        .and_then(|socket| send(socket, &buffer[..length], target.get()));
                }
            } else if let Some((address, client)) = clients.iter().nth(index - sockets.len())
                && let Ok(length) = client.socket.recv(&mut buffer)
            {
                let _ = sockets[client.via].send_to(&buffer[..length], address);
            }
        }
    }
}

/// The socket of a client, which is created with its first datagram.
fn udp_client(
    clients: &mut BTreeMap<SocketAddr, UdpClient>,
    address: SocketAddr,
    via: usize,
) -> io::Result<&UdpSocket> {
    let socket = match clients.remove(&address) {
        Some(known) => known.socket,
        None => {
            let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
            socket.set_nonblocking(true)?;
            socket
        }
    };
    if clients.len() >= MAX_UDP_CLIENTS
        && let Some((&oldest, _)) = clients.iter().min_by_key(|(_, client)| client.last_seen)
    {
        clients.remove(&oldest);
    }
    let client = UdpClient {
        socket,
        via,
        last_seen: Instant::now(),
    };
    Ok(&clients.entry(address).or_insert(client).socket)
}

/// Sends a datagram. The socket is connected, so that only the endpoint can reply.
fn send(socket: &UdpSocket, datagram: &[u8], target: SocketAddr) -> io::Result<usize> {
    if socket.peer_addr().ok() != Some(target) {
        socket.connect(target)?;
    }
    socket.send(datagram)
}

/// Waits for sockets to become readable, and returns their indexes. Returns `None` once the relay is stopped.
fn readable<'a>(
    stopped: &'a UnixStream,
    sockets: impl Iterator<Item = BorrowedFd<'a>>,
) -> io::Result<Option<Vec<usize>>> {
    let all = std::iter::once(stopped.as_fd()).chain(sockets);
    let mut all: Vec<PollFd<'_>> = all.map(|fd| PollFd::new(fd, PollFlags::POLLIN)).collect();
    match poll(&mut all, PollTimeout::NONE) {
        Ok(_) | Err(Errno::EINTR) => {}
        Err(errno) => return Err(errno.into()),
    }
    let is_ready = |index: usize| all[index].any() == Some(true);
    let ready = (0..all.len() - 1).filter(|index| is_ready(index + 1));
    Ok((!is_ready(0)).then(|| ready.collect()))
}

fn spawn(
    work: impl FnOnce() -> io::Result<()> + Send + 'static,
) -> io::Result<JoinHandle<io::Result<()>>> {
    thread::Builder::new().stack_size(STACK_SIZE).spawn(work)
}
