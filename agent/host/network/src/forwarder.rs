//! Forwards the IPv6 clients of reserved ports on a thread, for a holder that has no monitor.

use std::io::{self, PipeReader, PipeWriter};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Instant;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use proxy::{PortId, Proxy};

use crate::ports::forward_target;

/// A thread that forwards clients, in the network namespace of the thread that has started it. It
/// ends when this is dropped.
#[derive(Debug)]
pub struct Forwarder {
    proxy: Arc<Mutex<Proxy>>,
    /// The thread ends when this is closed.
    _alive: PipeWriter,
}

/// A port whose clients are forwarded. Dropping it closes the port, but not its open connections.
#[derive(Debug)]
pub struct ForwardedPort {
    proxy: Arc<Mutex<Proxy>>,
    id: PortId,
}

impl Forwarder {
    /// Starts the thread, without any ports.
    pub fn start() -> io::Result<Forwarder> {
        let proxy = Proxy::new()?;
        let events = proxy.as_fd().try_clone_to_owned()?;
        let (ended, alive) = io::pipe()?;

        let proxy = Arc::new(Mutex::new(proxy));
        let shared = Arc::clone(&proxy);
        thread::Builder::new()
            .name("forwarder".to_owned())
            .spawn(move || serve(&shared, &events, &ended))?;
        Ok(Forwarder {
            proxy,
            _alive: alive,
        })
    }

    /// Forwards the clients of a reserved socket to its [`forward_target`].
    ///
    /// # Errors
    /// The socket takes no IPv6 clients, or can't be watched.
    pub fn add(&self, socket: OwnedFd) -> io::Result<ForwardedPort> {
        let target = forward_target(&socket).ok_or(io::ErrorKind::InvalidInput)?;
        Ok(ForwardedPort {
            id: lock(&self.proxy).add(socket, target)?,
            proxy: Arc::clone(&self.proxy),
        })
    }
}

impl Drop for ForwardedPort {
    fn drop(&mut self) {
        lock(&self.proxy).remove(self.id);
    }
}

/// Serves the proxy until the pipe is closed. It waits without the lock, on a copy of the proxy's
/// descriptor, so that ports can come and go meanwhile.
fn serve(proxy: &Mutex<Proxy>, events: &OwnedFd, ended: &PipeReader) {
    loop {
        let left = lock(proxy).next_timeout(Instant::now());
        let timeout = left.map_or(PollTimeout::NONE, |left| {
            PollTimeout::try_from(left).unwrap_or(PollTimeout::MAX)
        });
        let mut watched =
            [events.as_fd(), ended.as_fd()].map(|fd| PollFd::new(fd, PollFlags::POLLIN));
        // After a signal, nothing is ready.
        let _ = poll(&mut watched, timeout);

        let [is_ready, has_ended] = watched.map(|fd| fd.any() == Some(true));
        if has_ended {
            return;
        }
        lock(proxy).serve(is_ready, Instant::now());
    }
}

fn lock(proxy: &Mutex<Proxy>) -> MutexGuard<'_, Proxy> {
    proxy.lock().unwrap_or_else(PoisonError::into_inner)
}
