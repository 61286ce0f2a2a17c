//! One forwarded TCP connection.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{IpAddr, Shutdown, SocketAddrV4, TcpStream};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};

use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, SockFlag, SockType, SockaddrIn, bind, connect, setsockopt, socket, sockopt,
};

use crate::epoll::Epoll;
use crate::source;

/// A client's connection, and ours to the server.
#[derive(Debug)]
pub(crate) struct Connection {
    client: TcpStream,
    server: TcpStream,
    /// The server has accepted the connection.
    established: bool,
    /// The progress of the data from the client to the server.
    request: Progress,
    /// The progress of the data from the server to the client.
    answer: Progress,
}

/// How far forwarding has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Progress {
    /// Nothing more will come.
    Ended,
    /// It waits for an event of a socket.
    Blocked,
    /// It can go on without an event.
    More,
}

impl Connection {
    /// Begins to connect to `target` for a client.
    pub(crate) fn open(
        client: TcpStream,
        from: IpAddr,
        target: SocketAddrV4,
    ) -> io::Result<Connection> {
        let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
        let server = TcpStream::from(socket(AddressFamily::Inet, SockType::Stream, flags, None)?);
        // The port is then chosen for each target, so one target can't use up those of the host.
        setsockopt(&server, sockopt::IpBindAddressNoPort, &true)?;
        let own = SocketAddrV4::new(source::of(from), 0);
        bind(server.as_raw_fd(), &SockaddrIn::from(own))?;
        match connect(server.as_raw_fd(), &SockaddrIn::from(target)) {
            Ok(()) | Err(Errno::EINPROGRESS) => {}
            Err(errno) => return Err(errno.into()),
        }
        client.set_nonblocking(true)?;
        for stream in [&client, &server] {
            stream.set_nodelay(true)?;
            // To notice peers that have vanished.
            setsockopt(stream, sockopt::KeepAlive, &true)?;
        }
        Ok(Connection {
            client,
            server,
            established: false,
            request: Progress::Blocked,
            answer: Progress::Blocked,
        })
    }

    pub(crate) fn sockets(&self) -> [BorrowedFd<'_>; 2] {
        [self.client.as_fd(), self.server.as_fd()]
    }

    /// Has events of both sockets reported under `token`.
    pub(crate) fn watch(&self, epoll: &Epoll, token: u64) -> io::Result<()> {
        let mut sockets = self.sockets().into_iter();
        sockets.try_for_each(|socket| epoll.watch(socket, token))
    }

    /// Forwards at most `chunks` buffers in each direction. If one side has failed, the other one
    /// is reset.
    pub(crate) fn forward(&mut self, buffer: &mut [u8], chunks: usize) -> Progress {
        self.try_forward(buffer, chunks).unwrap_or_else(|_| {
            self.reset();
            Progress::Ended
        })
    }

    fn try_forward(&mut self, buffer: &mut [u8], chunks: usize) -> io::Result<Progress> {
        if !self.established {
            // A connection that has ended already has no peer, but may have data. One that was
            // refused has an error.
            self.established =
                self.server.peer_addr().is_ok() || would_block(self.server.peek(buffer))?.is_some();
            if !self.established {
                return Ok(Progress::Blocked);
            }
        }
        if self.answer != Progress::Ended {
            self.answer = copy(&self.server, &self.client, buffer, chunks)?;
        }
        if self.request != Progress::Ended {
            self.request = copy(&self.client, &self.server, buffer, chunks)?;
        }
        Ok(self.request.max(self.answer))
    }

    /// Whether the server has sent everything, and the client's socket has it.
    pub(crate) fn has_answered(&self) -> bool {
        self.answer == Progress::Ended
    }

    /// Makes both peers see a reset when the connection is dropped, so that neither takes a part
    /// for the whole.
    pub(crate) fn reset(&self) {
        let at_once = libc::linger {
            l_onoff: 1,
            l_linger: 0,
        };
        for socket in self.sockets() {
            let _ = setsockopt(&socket, sockopt::Linger, &at_once);
        }
    }
}

/// Copies from one socket to the other. Only what was written is taken from the source, so its
/// receive buffer holds the rest.
fn copy(
    mut from: &TcpStream,
    mut to: &TcpStream,
    buffer: &mut [u8],
    chunks: usize,
) -> io::Result<Progress> {
    for _ in 0..chunks {
        let length = match would_block(from.peek(buffer))? {
            None => return Ok(Progress::Blocked),
            Some(0) => {
                // This fails if the peer is gone, which the other direction notices.
                let _ = to.shutdown(Shutdown::Write);
                return Ok(Progress::Ended);
            }
            Some(length) => length,
        };
        match would_block(to.write(&buffer[..length])) {
            Ok(None) => return Ok(Progress::Blocked),
            Ok(Some(written)) => from.read_exact(&mut buffer[..written])?,
            // The peer reads no more. What it has sent before is still forwarded.
            Err(_) => return Ok(Progress::Ended),
        }
    }
    Ok(Progress::More)
}

/// `None` if the call would have blocked.
fn would_block(result: io::Result<usize>) -> io::Result<Option<usize>> {
    match result {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(None),
        other => other.map(Some),
    }
}
