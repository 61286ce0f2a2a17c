//! Forwards what arrives at IPv6 sockets to IPv4 addresses. This is how a container that has only IPv4 is reached over IPv6: the kernel
//! can't translate between the two.
//!
//! The proxy runs in the monitor's event loop, which polls one descriptor for all its sockets. It never blocks, and keeps no data of its
//! own.

mod tcp;
mod udp;

use std::collections::BTreeMap;
use std::net::{SocketAddrV4, TcpListener, UdpSocket};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{SockType, getsockopt, setsockopt, sockopt};
use nix::unistd::{ForkResult, fork};

use crate::sys::descriptors;
use crate::sys::epoll::Epoll;
use crate::{Error, Result, detach};
use tcp::{Connection, Progress};
use udp::{Flow, Sender};

/// Further TCP connections are closed at once, so that the monitor keeps descriptors for its other work.
const MAX_CONNECTIONS: usize = 16_384;
/// A further UDP client replaces the one that has been silent longest.
const MAX_FLOWS: usize = 4096;
/// How many connections, datagrams or chunks are taken from one socket before the others get their turn.
const BATCH: usize = 16;
/// How long a UDP client is remembered after its last datagram.
const FLOW_TIMEOUT: Duration = Duration::from_secs(90);
/// How long open connections are served after the container's end.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);
/// Holds any datagram.
const BUFFER_SIZE: usize = 64 << 10;

/// The forwarded ports of a container, with their clients. Each has a token for [`Epoll`]: ports their index, clients a higher number.
#[derive(Debug)]
pub(super) struct Proxy {
    epoll: Epoll,
    ports: Vec<(Port, SocketAddrV4)>,
    connections: BTreeMap<u64, Connection>,
    flows: BTreeMap<u64, Flow>,
    /// The tokens of `flows`, by the index of the port and the sender.
    senders: BTreeMap<(usize, Sender), u64>,
    next_token: u64,
    /// When silent UDP clients are forgotten next.
    next_expiry: Option<Instant>,
}

#[derive(Debug)]
enum Port {
    Tcp(TcpListener),
    Udp(UdpSocket),
}

impl Proxy {
    /// Serves listening TCP sockets and bound UDP sockets, each with the address to forward to.
    pub(super) fn new(sockets: Vec<(OwnedFd, SocketAddrV4)>) -> Result<Proxy> {
        let failed = || Error::sys("forward", "a published port");
        let epoll = Epoll::new().map_err(failed())?;
        let mut ports = Vec::new();
        for ((socket, target), token) in sockets.into_iter().zip(0..) {
            super::relay::nonblocking(&socket)
                .map_err(Error::sys("configure", "a published port"))?;
            epoll.watch(&socket, token).map_err(failed())?;
            let port = match getsockopt(&socket, sockopt::SockType).map_err(failed())? {
                SockType::Stream => Port::Tcp(socket.into()),
                _ => {
                    setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true).map_err(failed())?;
                    Port::Udp(socket.into())
                }
            };
            ports.push((port, target));
        }
        Ok(Proxy {
            epoll,
            next_token: ports.len() as u64,
            ports,
            connections: BTreeMap::new(),
            flows: BTreeMap::new(),
            senders: BTreeMap::new(),
            next_expiry: None,
        })
    }

    /// Polls readable when there is something to [`serve`](Self::serve).
    pub(super) fn event_fd(&self) -> BorrowedFd<'_> {
        self.epoll.as_fd()
    }

    /// How long until [`serve`](Self::serve) is due without an event.
    pub(super) fn next_timeout(&self, now: Instant) -> Option<Duration> {
        self.next_expiry
            .map(|due| due.saturating_duration_since(now))
    }

    /// Does what is due. `ready` says whether [`event_fd`](Self::event_fd) is readable.
    pub(super) fn serve(&mut self, ready: bool, now: Instant) {
        if ready {
            self.serve_events(now);
        }
        if self.next_expiry.is_some_and(|due| due <= now) {
            self.forget_flows(|flow| flow.used + FLOW_TIMEOUT <= now);
            self.next_expiry = (!self.flows.is_empty()).then(|| now + FLOW_TIMEOUT);
        }
    }

    /// Not inlined, so that the buffer is on the stack only of a monitor that has clients.
    #[inline(never)]
    fn serve_events(&mut self, now: Instant) {
        let buffer = &mut [0; BUFFER_SIZE];
        for token in self.epoll.ready() {
            let index = usize::try_from(token).unwrap_or(usize::MAX);
            match self.ports.get(index) {
                Some((Port::Tcp(_), _)) => self.accept(index),
                Some((Port::Udp(_), _)) => self.forward_datagrams(index, buffer, now),
                None if self.flows.contains_key(&token) => self.forward_answers(token, buffer, now),
                None => self.forward_stream(token, buffer),
            }
        }
    }

    fn accept(&mut self, index: usize) {
        let (Port::Tcp(listener), target) = &self.ports[index] else {
            return;
        };
        for _ in 0..BATCH {
            // After an error, the next client causes another attempt.
            let Ok((client, _)) = listener.accept() else {
                return;
            };
            let token = self.next_token;
            self.next_token += 1;
            if self.connections.len() < MAX_CONNECTIONS
                && let Ok(connection) = Connection::open(client, *target)
                && connection.watch(&self.epoll, token).is_ok()
            {
                self.connections.insert(token, connection);
            }
        }
        let _ = self.epoll.watch(listener, index as u64);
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
    fn forward_datagrams(&mut self, index: usize, buffer: &mut [u8], now: Instant) {
        for count in 1..=BATCH {
            let (Port::Udp(socket), target) = &self.ports[index] else {
                return;
            };
            let Ok((length, sender)) = udp::receive(socket, buffer) else {
                return;
            };
            if count == BATCH {
                let _ = self.epoll.watch(socket, index as u64);
            }
            if let Some(flow) = self.flow(index, sender, *target, now) {
                flow.used = now;
                flow.forward(&buffer[..length]);
            }
        }
    }

    /// The flow of a sender, which is opened if it is new.
    fn flow(
        &mut self,
        index: usize,
        sender: Sender,
        target: SocketAddrV4,
        now: Instant,
    ) -> Option<&mut Flow> {
        if let Some(token) = self.senders.get(&(index, sender)) {
            return self.flows.get_mut(token);
        }
        if self.flows.len() >= MAX_FLOWS {
            let oldest = self.flows.values().map(|flow| flow.used).min();
            self.forget_flows(|flow| Some(flow.used) == oldest);
        }
        let flow = Flow::open(index, sender, target, now).ok()?;
        let token = self.next_token;
        self.next_token += 1;
        self.epoll.watch(&flow, token).ok()?;
        self.senders.insert((index, sender), token);
        self.next_expiry.get_or_insert(now + FLOW_TIMEOUT);
        Some(self.flows.entry(token).or_insert(flow))
    }

    fn forward_answers(&mut self, token: u64, buffer: &mut [u8], now: Instant) {
        let Some(flow) = self.flows.get_mut(&token) else {
            return;
        };
        let (Port::Udp(socket), _) = &self.ports[flow.port] else {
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

    /// Closes the ports after the container's end. If connections are open, forks a process that serves them until they end: they may have
    /// data to deliver. It holds `lock` until it has closed all other descriptors of the monitor.
    pub(super) fn finish(mut self, lock: &OwnedFd, cgroup_parent: &str) {
        // Clients that wait to be accepted are still served, by whoever has the port now.
        self.serve_events(Instant::now());
        self.ports.clear();
        self.forget_flows(|_| true);
        // SAFETY: the monitor has one thread, so that the child may use the heap and all else.
        if self.connections.is_empty() || !matches!(unsafe { fork() }, Ok(ForkResult::Child)) {
            return;
        }
        let sockets = self.connections.values().flat_map(Connection::sockets);
        let kept = sockets.chain([self.epoll.as_fd(), lock.as_fd()]);
        // SAFETY: this process never returns to those who own the others.
        unsafe { descriptors::close_all_but(kept.map(|fd| fd.as_raw_fd()).collect()) };
        // SAFETY: it is open, and its owner is never returned to either.
        unsafe { libc::close(lock.as_raw_fd()) };
        self.drain(Instant::now() + DRAIN_TIMEOUT);
        detach::end(cgroup_parent);
        std::process::exit(0)
    }

    fn drain(mut self, deadline: Instant) {
        while let Some(left) = deadline.checked_duration_since(Instant::now()) {
            // A client may keep its side open forever, but nobody would read what it sends.
            self.connections
                .retain(|_, connection| !connection.has_answered());
            if self.connections.is_empty() {
                return;
            }
            let timeout = PollTimeout::try_from(left).unwrap_or(PollTimeout::MAX);
            let _ = poll(
                &mut [PollFd::new(self.event_fd(), PollFlags::POLLIN)],
                timeout,
            );
            self.serve_events(Instant::now());
        }
        self.connections.values().for_each(Connection::reset);
    }
}
