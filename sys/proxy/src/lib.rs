#![forbid(unsafe_code)]
//! Forwards TCP connections and UDP datagrams to IPv4 addresses, where the kernel can't translate
//! them: from IPv6 clients to containers that have only IPv4, and from the host's ports into the
//! networks of an ordinary user.
//!
//! A [`Proxy`] runs in its owner's event loop, which polls one descriptor for all its sockets. It
//! never blocks, starts no thread, and keeps no data of its own.

mod epoll;
mod source;
mod tcp;
mod udp;

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddrV4, TcpListener, UdpSocket};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{SockType, getsockopt, sockopt};

use epoll::Epoll;
pub use source::EXTERNAL_SOURCE;
use tcp::{Connection, Progress};
use udp::{Flow, Sender};

/// Further TCP connections are closed at once, so that the process keeps descriptors for its other
/// work.
const MAX_CONNECTIONS: usize = 16_384;
/// A further UDP client replaces the one that has been silent longest.
const MAX_FLOWS: usize = 4096;
/// How many connections, datagrams or chunks are taken from one socket before the others get their
/// turn.
const BATCH: usize = 16;
/// How long a UDP client is remembered after its last datagram.
const FLOW_TIMEOUT: Duration = Duration::from_secs(90);
/// How long [`Proxy::drain`] serves open connections.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);
/// The size of a buffer that holds any datagram.
const BUFFER_SIZE: usize = 64 << 10;

/// Forwarded ports, with their clients. Each port, connection and flow has its own token for epoll.
#[derive(Debug)]
pub struct Proxy {
    epoll: Epoll,
    ports: BTreeMap<u64, Port>,
    connections: BTreeMap<u64, Connection>,
    flows: BTreeMap<u64, Flow>,
    /// The tokens of `flows`, by the token of the port and the sender.
    senders: BTreeMap<(u64, Sender), u64>,
    next_token: u64,
    /// When silent UDP clients are forgotten next.
    next_expiry: Option<Instant>,
}

/// Identifies a port of a [`Proxy`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PortId(u64);

#[derive(Debug)]
struct Port {
    socket: Socket,
    target: SocketAddrV4,
}

#[derive(Debug)]
enum Socket {
    Tcp(TcpListener),
    Udp(UdpSocket),
}

impl Proxy {
    /// A proxy without ports.
    pub fn new() -> io::Result<Proxy> {
        Ok(Proxy {
            epoll: Epoll::new()?,
            ports: BTreeMap::new(),
            connections: BTreeMap::new(),
            flows: BTreeMap::new(),
            senders: BTreeMap::new(),
            next_token: 0,
            next_expiry: None,
        })
    }

    /// Adds a listening TCP socket or a bound UDP socket. Its clients are forwarded to the
    /// `target`.
    pub fn add(&mut self, socket: OwnedFd, target: SocketAddrV4) -> io::Result<PortId> {
        let token = self.new_token();
        self.epoll.watch(&socket, token)?;
        let socket = if getsockopt(&socket, sockopt::SockType)? == SockType::Stream {
            let listener = TcpListener::from(socket);
            listener.set_nonblocking(true)?;
            Socket::Tcp(listener)
        } else {
            let socket = UdpSocket::from(socket);
            udp::prepare(&socket)?;
            Socket::Udp(socket)
        };
        self.ports.insert(token, Port { socket, target });
        Ok(PortId(token))
    }

    /// Replaces the target of a port. TCP connections stay where they are, and UDP clients move.
    pub fn redirect(&mut self, PortId(token): PortId, target: SocketAddrV4) {
        self.forget_flows(|flow| flow.port == token && flow.target != target);
        if let Some(port) = self.ports.get_mut(&token) {
            port.target = target;
        }
    }

    /// Closes a port. Its open TCP connections continue.
    pub fn remove(&mut self, PortId(token): PortId) {
        self.ports.remove(&token);
        self.forget_flows(|flow| flow.port == token);
    }

    /// Closes all ports. Open TCP connections continue.
    pub fn remove_all(&mut self) {
        self.ports.clear();
        self.forget_flows(|_| true);
    }

    /// The sockets of the open TCP connections.
    pub fn connection_sockets(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        self.connections.values().flat_map(Connection::sockets)
    }

    /// How long until [`serve`](Self::serve) is due without an event.
    pub fn next_timeout(&self, now: Instant) -> Option<Duration> {
        self.next_expiry
            .map(|due| due.saturating_duration_since(now))
    }

    /// Does what is due. `ready` says whether the proxy's descriptor is readable. Targets are
    /// reached through the network namespace of the calling thread.
    pub fn serve(&mut self, ready: bool, now: Instant) {
        if ready {
            self.serve_events(now);
        }
        if self.next_expiry.is_some_and(|due| due <= now) {
            self.forget_flows(|flow| flow.used + FLOW_TIMEOUT <= now);
            self.next_expiry = (!self.flows.is_empty()).then(|| now + FLOW_TIMEOUT);
        }
    }

    /// Serves the open connections until their answers are delivered. Those that take more than 30
    /// s are reset.
    pub fn drain(&mut self) {
        let deadline = Instant::now() + DRAIN_TIMEOUT;
        while let Some(left) = deadline.checked_duration_since(Instant::now()) {
            // A client may keep its side open forever, but nobody would read what it sends.
            self.connections
                .retain(|_, connection| !connection.has_answered());
            if self.connections.is_empty() {
                return;
            }
            wait(self.as_fd(), Some(left));
            self.serve_events(Instant::now());
        }
        self.connections.values().for_each(Connection::reset);
    }

    fn new_token(&mut self) -> u64 {
        self.next_token += 1;
        self.next_token
    }

    /// Serves the sockets that are ready. It is not inlined, so that the buffer is on the stack
    /// only of a process that has clients.
    #[inline(never)]
    fn serve_events(&mut self, now: Instant) {
        let buffer = &mut [0; BUFFER_SIZE];
        for token in self.epoll.ready() {
            match self.ports.get(&token).map(|port| &port.socket) {
                Some(Socket::Tcp(_)) => self.accept(token),
                Some(Socket::Udp(_)) => self.forward_datagrams(token, buffer, now),
                None if self.flows.contains_key(&token) => self.forward_answers(token, buffer, now),
                None => self.forward_stream(token, buffer),
            }
        }
    }

    fn target_of(&self, port: u64) -> Option<SocketAddrV4> {
        Some(self.ports.get(&port)?.target)
    }

    fn accept(&mut self, port: u64) {
        for count in 1..=BATCH {
            let Socket::Tcp(listener) = &self.ports[&port].socket else {
                return;
            };
            // After an error, the next client causes another attempt.
            let Ok((client, from)) = listener.accept() else {
                return;
            };
            if count == BATCH {
                let _ = self.epoll.watch(listener, port);
            }
            let token = self.new_token();
            if self.connections.len() < MAX_CONNECTIONS
                && let Some(target) = self.target_of(port)
                && let Ok(connection) = Connection::open(client, from.ip(), target)
                && connection.watch(&self.epoll, token).is_ok()
            {
                self.connections.insert(token, connection);
            }
        }
    }

    fn forward_stream(&mut self, token: u64, buffer: &mut [u8]) {
        let Some(connection) = self.connections.get_mut(&token) else {
            return;
        };
        let is_open = match connection.forward(buffer, BATCH) {
            Progress::Blocked => true,
            Progress::More => connection.watch(&self.epoll, token).is_ok(),
            Progress::Ended => false,
        };
        if !is_open {
            self.connections.remove(&token);
        }
    }

    /// Forwards datagrams of clients. Those that can't be forwarded are dropped, as a router would.
    fn forward_datagrams(&mut self, port: u64, buffer: &mut [u8], now: Instant) {
        for count in 1..=BATCH {
            let Socket::Udp(socket) = &self.ports[&port].socket else {
                return;
            };
            let Ok((length, sender)) = udp::receive(socket, buffer) else {
                return;
            };
            if count == BATCH {
                let _ = self.epoll.watch(socket, port);
            }
            if let Some(flow) = self.flow(port, sender, now) {
                flow.used = now;
                flow.forward(&buffer[..length]);
            }
        }
    }

    /// The flow of a sender, which is opened if it is new.
    fn flow(&mut self, port: u64, sender: Sender, now: Instant) -> Option<&mut Flow> {
        if let Some(token) = self.senders.get(&(port, sender)) {
            return self.flows.get_mut(token);
        }
        if self.flows.len() >= MAX_FLOWS {
            let oldest = self.flows.values().map(|flow| flow.used).min();
            self.forget_flows(|flow| Some(flow.used) == oldest);
        }
        let flow = Flow::open(port, sender, self.target_of(port)?, now).ok()?;
        let token = self.new_token();
        self.epoll.watch(&flow, token).ok()?;
        self.senders.insert((port, sender), token);
        self.next_expiry.get_or_insert(now + FLOW_TIMEOUT);
        Some(self.flows.entry(token).or_insert(flow))
    }

    fn forward_answers(&mut self, token: u64, buffer: &mut [u8], now: Instant) {
        let Some(flow) = self.flows.get_mut(&token) else {
            return;
        };
        let Socket::Udp(socket) = &self.ports[&flow.port].socket else {
            return;
        };
        for _ in 0..BATCH {
            if !flow.answer(socket, buffer, now) {
                return;
            }
        }
        let _ = self.epoll.watch(&*flow, token);
    }

    fn forget_flows(&mut self, is_over: impl Fn(&Flow) -> bool) {
        self.flows.retain(|_, flow| !is_over(flow));
        self.senders
            .retain(|_, token| self.flows.contains_key(token));
    }
}

/// The descriptor polls readable when there is something to [`serve`](Proxy::serve).
impl AsFd for Proxy {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.epoll.as_fd()
    }
}

/// Waits until the descriptor of a proxy is readable, for an owner without an event loop. It may
/// return earlier.
pub fn wait(proxy: BorrowedFd<'_>, timeout: Option<Duration>) {
    let timeout = timeout.map_or(PollTimeout::NONE, |left| {
        PollTimeout::try_from(left).unwrap_or(PollTimeout::MAX)
    });
    let _ = poll(&mut [PollFd::new(proxy, PollFlags::POLLIN)], timeout);
}
