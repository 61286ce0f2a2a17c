//! Attached clients: each gets all output, and may send input.

use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{MsgFlags, SockFlag, accept4, recv, send};
use nix::unistd::{ForkResult, fork};

use crate::sys::descriptors;

/// The maximum number of clients.
const MAX_CLIENTS: usize = 16;
/// How long the monitor waits for slow clients at the end. After that, a child process sends them
/// the rest.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// An attached client.
#[derive(Debug)]
pub(super) struct Client {
    socket: OwnedFd,
    /// The client that the container was started for.
    first: bool,
    /// It has not received the last chunk yet.
    pending: bool,
    /// It has closed its side for sending.
    input_ended: bool,
    disconnected: bool,
    /// Packets that are left to send after the container's end.
    backlog: Vec<Vec<u8>>,
}

/// The result of reading from a client.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Received {
    /// A packet of this length.
    Packet(usize),
    Nothing,
}

/// All attached clients.
#[derive(Debug, Default)]
pub(super) struct Clients {
    all: Vec<Client>,
}

impl Client {
    fn new(socket: OwnedFd, first: bool) -> Client {
        Client {
            socket,
            first,
            pending: false,
            input_ended: false,
            disconnected: false,
            backlog: Vec::new(),
        }
    }

    /// What to poll its socket for. Empty if it should not be polled.
    pub(super) fn poll_flags(&self, listen: bool) -> PollFlags {
        let mut flags = PollFlags::empty();
        flags.set(PollFlags::POLLIN, listen && !self.input_ended);
        flags.set(PollFlags::POLLOUT, self.pending);
        flags
    }

    /// Sends a packet if the socket has room for it.
    fn try_send(&mut self, packet: &[u8]) -> bool {
        match send(
            self.socket.as_raw_fd(),
            packet,
            MsgFlags::MSG_DONTWAIT | MsgFlags::MSG_NOSIGNAL,
        ) {
            Ok(_) => true,
            Err(Errno::EAGAIN | Errno::EINTR | Errno::ENOBUFS | Errno::ENOMEM) => false,
            Err(_) => {
                self.disconnected = true;
                true
            }
        }
    }

    /// Reads one packet.
    pub(super) fn receive(&mut self, buffer: &mut [u8], hung_up: bool) -> Received {
        match recv(self.socket.as_raw_fd(), buffer, MsgFlags::MSG_DONTWAIT) {
            Ok(0) if hung_up => self.disconnected = true,
            // It has only closed its side for sending.
            Ok(0) => self.input_ended = true,
            Ok(length) => return Received::Packet(length),
            // The client has disconnected without reading everything. This is reported once, before
            // the data that it sent.
            Err(Errno::EAGAIN | Errno::EINTR | Errno::ECONNRESET) => {}
            Err(_) => self.disconnected = true,
        }
        Received::Nothing
    }
}

impl AsFd for Client {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

impl Clients {
    /// The client that the container is started for.
    pub(super) fn add_first(&mut self, socket: OwnedFd) {
        self.all.push(Client::new(socket, true));
    }

    /// Accepts a client if one is waiting.
    pub(super) fn accept(&mut self, listener: BorrowedFd<'_>) {
        if let Ok(socket) = accept4(listener, SockFlag::SOCK_CLOEXEC) {
            self.all.push(Client::new(socket, false));
        }
    }

    pub(super) fn has_free_slot(&self) -> bool {
        self.all.len() < MAX_CLIENTS
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Client> {
        self.all.iter()
    }

    pub(super) fn get(&mut self, index: usize) -> Option<&mut Client> {
        self.all.get_mut(index)
    }

    /// Sends a chunk to all clients. It stays pending for those whose socket is full.
    pub(super) fn broadcast(&mut self, packet: &[u8]) {
        for client in &mut self.all {
            client.pending = !client.try_send(packet);
        }
    }

    /// Whether the last chunk is pending for a client. No more output is read until then, so the
    /// container waits.
    pub(super) fn has_pending(&self) -> bool {
        self.all.iter().any(|client| client.pending)
    }

    /// Sends the last chunk again to clients for which it is pending.
    pub(super) fn retry_pending(&mut self, packet: &[u8]) {
        for client in self.all.iter_mut().filter(|client| client.pending) {
            client.pending = !client.try_send(packet);
        }
    }

    /// Removes disconnected clients. Returns whether the first one is among them.
    pub(super) fn remove_disconnected(&mut self) -> bool {
        let first = self
            .all
            .iter()
            .any(|client| client.first && client.disconnected);
        self.all.retain(|client| !client.disconnected);
        first
    }

    /// Stops waiting for slow clients: the last chunk and all later ones are queued for them.
    pub(super) fn queue_pending(&mut self, packet: &[u8]) {
        for client in self.all.iter_mut().filter(|client| client.pending) {
            client.backlog.push(packet.to_vec());
            client.pending = false;
        }
    }

    /// Sends a packet to all clients, or queues it for slow ones.
    pub(super) fn send_or_queue(&mut self, packet: &[u8]) {
        for client in self.all.iter_mut().filter(|client| !client.disconnected) {
            if !client.backlog.is_empty() || !client.try_send(packet) {
                client.backlog.push(packet.to_vec());
            }
        }
    }

    /// Sends the queued packets, and returns the socket of the first client. After a second, a
    /// child process takes over the slow clients.
    pub(super) fn finish(mut self) -> Option<OwnedFd> {
        let deadline = Instant::now() + FLUSH_TIMEOUT;
        while self.flush_backlogs() {
            if Instant::now() > deadline {
                self.flush_in_child();
                break;
            }
            self.wait_until_writable(PollTimeout::from(50u16));
        }
        let first = self
            .all
            .into_iter()
            .find(|client| client.first && !client.disconnected);
        first.map(|client| client.socket)
    }

    /// Returns whether some packets are left.
    fn flush_backlogs(&mut self) -> bool {
        for client in &mut self.all {
            let mut sent = 0;
            while sent < client.backlog.len() && !client.disconnected {
                let packet = std::mem::take(&mut client.backlog[sent]);
                if !client.try_send(&packet) {
                    client.backlog[sent] = packet;
                    break;
                }
                sent += 1;
            }
            client.backlog.drain(..sent);
        }
        self.all.retain(|client| !client.disconnected);
        self.all.iter().any(|client| !client.backlog.is_empty())
    }

    fn wait_until_writable(&self, timeout: PollTimeout) {
        let slow = self.all.iter().filter(|client| !client.backlog.is_empty());
        let mut fds: Vec<PollFd<'_>> = slow
            .map(|client| PollFd::new(client.as_fd(), PollFlags::POLLOUT))
            .collect();
        // Waking up early does no harm.
        let _ = poll(&mut fds, timeout);
    }

    fn flush_in_child(&mut self) {
        // SAFETY: the monitor has one thread, so the child may use the heap and everything else.
        if !matches!(unsafe { fork() }, Ok(ForkResult::Child)) {
            return;
        }
        self.all.retain(|client| !client.backlog.is_empty());
        let open_sockets: Vec<i32> = self
            .all
            .iter()
            .map(|client| client.socket.as_raw_fd())
            .collect();
        // The child must not hold the monitor's lock.
        // SAFETY: this process is about to do nothing but send on those that are kept; nothing else
        // that owns a descriptor is used or dropped in it any more.
        unsafe { descriptors::close_all_but(open_sockets) };
        while self.flush_backlogs() {
            self.wait_until_writable(PollTimeout::NONE);
        }
        std::process::exit(0)
    }
}

/// Keeps the client's socket open in the exit command, so that the client waits for its end.
pub(super) fn keep_across_exec(socket: &OwnedFd) {
    // If this fails, the client only sees the end earlier.
    let _ = fcntl(socket, FcntlArg::F_SETFD(FdFlag::empty()));
}
