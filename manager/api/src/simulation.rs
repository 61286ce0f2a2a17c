//! Lets `tests/sim/cluster` run many nodes on one thread, with its own network and delays.
//!
//! The simulation names the host of each task before that is polled. A real daemon has no such
//! host, so it gets TCP and threads. This is only looked up for a new connection or blocking work.

use std::cell::RefCell;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

thread_local! {
    static CURRENT: RefCell<Option<Arc<dyn Host>>> = const { RefCell::new(None) };
}

/// A simulated host.
#[tonic::async_trait]
pub trait Host: Send + Sync {
    /// Returns the host's only address.
    fn address(&self) -> IpAddr;

    /// Opens a connection from this host.
    async fn connect(&self, to: SocketAddr) -> io::Result<Box<dyn Connection>>;

    /// Binds a port, until the listener is dropped.
    fn listen(&self, port: u16) -> io::Result<Listener>;

    /// Draws the time that the next piece of blocking work takes.
    fn work_time(&self) -> Duration;
}

/// One end of a simulated connection.
pub trait Connection: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

/// The connections that arrive at a simulated port, with the addresses of their peers.
pub type Listener = mpsc::UnboundedReceiver<(Box<dyn Connection>, SocketAddr)>;

/// Sets the host on which this thread runs from now on.
pub fn set_host(host: Option<Arc<dyn Host>>) {
    CURRENT.set(host);
}

/// Returns the host of the running task, or `None` outside of a simulation.
pub fn host() -> Option<Arc<dyn Host>> {
    CURRENT.with_borrow(Clone::clone)
}

/// Returns whether the running task is simulated. It must not start a thread then.
pub fn is_active() -> bool {
    CURRENT.with_borrow(Option::is_some)
}

/// Calls [`tokio::task::spawn_blocking`]. A simulation runs the work as a task, after a delay.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    match host() {
        None => tokio::task::spawn_blocking(work),
        Some(host) => tokio::spawn(async move {
            tokio::time::sleep(host.work_time()).await;
            work()
        }),
    }
}
