//! The listening socket of a port.

use std::io;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;

use super::connection::Accepted;
use super::port::PortContext;
use super::worker::Workers;

/// A listening port. Dropping it stops accepting connections.
#[derive(Debug)]
pub(crate) struct OpenPort {
    socket: TcpListener,
    stop: Arc<Notify>,
}

/// How many connections are accepted before yielding.
const BATCH: usize = 64;
/// How long to wait when there are no more descriptors.
const FULL: Duration = Duration::from_millis(20);
/// How long to wait before each connection while the threads are behind.
const BEHIND: Duration = Duration::from_millis(1);

impl OpenPort {
    /// Begins to accept.
    pub(crate) fn new(
        socket: TcpListener,
        port: Arc<PortContext>,
        workers: Arc<Workers>,
    ) -> io::Result<Self> {
        socket.set_nonblocking(true)?;
        let stop = Arc::new(Notify::new());
        let own = tokio::net::TcpListener::from_std(socket.try_clone()?)?;
        let stopped = stop.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = accept(&own, &port, &workers) => {}
                () = stopped.notified() => {}
            }
        });
        Ok(Self { socket, stop })
    }

    pub(crate) fn socket(&self) -> &TcpListener {
        &self.socket
    }
}

impl Drop for OpenPort {
    fn drop(&mut self) {
        self.stop.notify_one();
    }
}

async fn accept(socket: &tokio::net::TcpListener, port: &Arc<PortContext>, workers: &Workers) {
    loop {
        for _ in 0..BATCH {
            match socket.accept().await {
                // Waiting would fill the kernel's queue, which all clients share.
                Ok((_, client))
                    if !workers.can_keep_up() && workers.permits.has_share(client.ip()) => {}
                Ok((stream, client)) => {
                    if !workers.can_keep_up() {
                        tokio::time::sleep(BEHIND).await;
                    }
                    // Another thread serves it.
                    if let Some(permit) = workers.permits.acquire(client.ip())
                        && let Ok(stream) = stream.into_std()
                        && stream.set_nodelay(true).is_ok()
                    {
                        workers.serve(Accepted {
                            stream,
                            client,
                            port: port.clone(),
                            permit,
                        });
                    }
                }
                Err(error)
                    if matches!(
                        error.kind(),
                        io::ErrorKind::ConnectionAborted | io::ErrorKind::Interrupted
                    ) => {}
                Err(_) => tokio::time::sleep(FULL).await,
            }
        }
        tokio::task::yield_now().await;
    }
}
