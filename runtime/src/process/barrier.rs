//! The start barrier: a created container waits here until it is started.
//!
//! The container's init listens on a socket in the state directory. To start the container, a
//! process connects and sends a message. The connection is closed when the program is executed;
//! otherwise it returns the error. When the socket's file is removed, nobody can start the
//! container any more, and init exits.

use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::time::Duration;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{
    AddressFamily, Backlog, SockFlag, SockType, UnixAddr, accept4, bind, listen, setsockopt,
    socket, sockopt,
};
use nix::sys::stat::{fstat, umask};
use nix::sys::time::{TimeVal, TimeValLike};

use super::sync::Channel;
use crate::error::{Error, Result};
use crate::mounts::open_path;
use crate::state::{StateDir, fd_path};

const NAME: &str = "start.sock";

/// How often init checks that the socket's file still exists.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The socket that init listens on.
#[derive(Debug)]
pub(crate) struct Listener {
    socket: OwnedFd,
    /// The socket's file, to notice its removal.
    file: OwnedFd,
}

/// Creates the barrier of a new container.
pub(crate) fn open(directory: &StateDir) -> Result<Listener> {
    let socket = new_socket()?;
    let path = fd_path(directory.file(), NAME);
    let address = UnixAddr::new(&path).map_err(Error::sys("name", NAME))?;
    let before = umask(nix::sys::stat::Mode::from_bits_truncate(0o077));
    let bound = bind(socket.as_raw_fd(), &address);
    umask(before);
    bound.map_err(Error::sys("bind", directory.path().join(NAME).display()))?;
    let backlog = Backlog::new(8).map_err(Error::sys("listen on", NAME))?;
    listen(&socket, backlog).map_err(Error::sys("listen on", NAME))?;
    Ok(Listener {
        socket,
        file: open_path(&path)?,
    })
}

/// Connects to the barrier of a container; `None` if nobody listens.
pub(crate) fn connect(directory: impl AsFd) -> Result<Option<Channel>> {
    let socket = new_socket()?;
    let address = UnixAddr::new(&fd_path(directory, NAME)).map_err(Error::sys("name", NAME))?;
    loop {
        match nix::sys::socket::connect(socket.as_raw_fd(), &address) {
            Ok(()) => return Ok(Some(Channel::new(socket))),
            Err(Errno::ECONNREFUSED | Errno::ENOENT) => return Ok(None),
            Err(Errno::EINTR) => {}
            Err(errno) => return Err(Error::sys("connect to", NAME)(errno)),
        }
    }
}

fn new_socket() -> Result<OwnedFd> {
    socket(
        AddressFamily::Unix,
        SockType::SeqPacket,
        SockFlag::SOCK_CLOEXEC,
        None,
    )
    .map_err(Error::sys("make", "a socket"))
}

impl Listener {
    /// Waits for the start of the container; `None` if it can't be started any more.
    pub(crate) fn wait(&self) -> Result<Option<Channel>> {
        loop {
            let timeout = PollTimeout::try_from(CHECK_INTERVAL).unwrap_or(PollTimeout::MAX);
            match poll(
                &mut [PollFd::new(self.socket.as_fd(), PollFlags::POLLIN)],
                timeout,
            ) {
                Ok(0) if fstat(&self.file).is_ok_and(|status| status.st_nlink == 0) => {
                    return Ok(None);
                }
                Ok(0) | Err(Errno::EINTR) => {}
                Ok(_) => {
                    if let Some(caller) = self.accept_start()? {
                        return Ok(Some(caller));
                    }
                }
                Err(errno) => return Err(Error::sys("wait at", NAME)(errno)),
            }
        }
    }

    /// Accepts a connection; `None` if the caller only checks that somebody listens.
    fn accept_start(&self) -> Result<Option<Channel>> {
        let socket = match accept4(&self.socket, SockFlag::SOCK_CLOEXEC) {
            Ok(socket) => socket,
            Err(Errno::EINTR | Errno::ECONNABORTED) => return Ok(None),
            Err(errno) => return Err(Error::sys("accept at", NAME)(errno)),
        };
        // A silent connection must not block others.
        setsockopt(&socket, sockopt::ReceiveTimeout, &TimeVal::seconds(1))
            .map_err(Error::sys("configure", NAME))?;
        let caller = Channel::new(socket);
        Ok(caller.wait().unwrap_or(false).then_some(caller))
    }
}
