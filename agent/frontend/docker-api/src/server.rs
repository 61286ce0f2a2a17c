//! Accepts connections, and serves HTTP/1.1 on them.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use connections::Connections;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use crate::http::hijack::{Hangup, Hijack, Transport};
use crate::http::{Caller, Router};

/// The pause after `accept` has failed, which it does while this process has no descriptors left.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Connections to a read-only socket in all, and of one process. Beyond that, the oldest is closed.
/// Its clients are not trusted, and share this process with those of the other sockets.
const MAX_READERS: usize = 1024;
const READERS_PER_PROCESS: usize = 512;
/// The bytes and the time that the head of their requests may take.
const MAX_HEAD_SIZE: usize = 16 << 10;
const HEAD_TIMEOUT: Duration = Duration::from_secs(20);

/// Serves the connections of all listeners.
#[derive(Clone)]
pub(crate) struct Server {
    router: Arc<Router>,
    connections: watch::Sender<usize>,
}

impl Server {
    pub(crate) fn new(router: Router) -> Server {
        Server {
            router: Arc::new(router),
            connections: watch::Sender::new(0),
        }
    }

    /// Serves the clients of a Unix socket, for ever.
    pub(crate) async fn accept(self, listener: UnixListener, read_only: bool) {
        let mut readers = Connections::<Option<i32>, JoinHandle<()>>::default();
        loop {
            let accepted = listener.accept().await.and_then(|(stream, _)| {
                Ok((
                    stream.peer_cred()?.pid(),
                    Connection::unix(stream, read_only)?,
                ))
            });
            match accepted {
                Ok((_, connection)) if !read_only => drop(self.spawn(connection)),
                Ok((pid, connection)) => {
                    readers.retain(|task| !task.is_finished());
                    let task = self.spawn(connection);
                    if let Some(oldest) = readers.admit(pid, task, READERS_PER_PROCESS, MAX_READERS)
                    {
                        oldest.abort();
                    }
                }
                Err(error) => {
                    tracing::warn!("accept a connection: {error}");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    /// Serves a connection in a task of its own.
    pub(crate) fn spawn(&self, connection: Connection) -> JoinHandle<()> {
        self.connections.send_modify(|count| *count += 1);
        let router = self.router.clone();
        let counted = Counted(self.connections.clone());
        tokio::spawn(async move {
            connection.serve(router).await;
            drop(counted);
        })
    }

    /// Waits until there has been no connection for this long.
    pub(crate) async fn unused_for(&self, time: Duration) {
        let mut connections = self.connections.subscribe();
        loop {
            let _ = connections.wait_for(|count| *count == 0).await;
            if tokio::time::timeout(time, connections.changed())
                .await
                .is_err()
            {
                return;
            }
        }
    }
}

/// Counts a connection until its task ends or is aborted.
struct Counted(watch::Sender<usize>);

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

/// The connection of one client.
pub(crate) struct Connection {
    pub(crate) transport: Box<dyn Transport>,
    pub(crate) hangup: Hangup,
    pub(crate) caller: Caller,
}

impl Connection {
    fn unix(stream: UnixStream, read_only: bool) -> io::Result<Connection> {
        let peer = stream.peer_cred()?;
        let name = format!("uid {} (pid {})", peer.uid(), peer.pid().unwrap_or(0));
        Ok(Connection {
            hangup: Hangup::of(&stream)?,
            transport: Box::new(stream),
            caller: Caller { name, read_only },
        })
    }

    /// Answers requests until the client goes away, or a handler has taken over the connection and
    /// is done with it.
    async fn serve(self, router: Arc<Router>) {
        let (hijacks, mut hijacked) = mpsc::channel::<Hijack>(1);
        let mut builder = http1::Builder::new();
        if self.caller.read_only {
            builder
                .timer(TokioTimer::new())
                .header_read_timeout(HEAD_TIMEOUT)
                .max_buf_size(MAX_HEAD_SIZE)
                .max_header_size(MAX_HEAD_SIZE);
        }
        let caller = Arc::new(self.caller);
        let service = service_fn(move |request: http::Request<Incoming>| {
            let router = router.clone();
            let caller = caller.clone();
            let hijacks = hijacks.clone();
            Box::pin(async move {
                let mut response = router.answer(&caller, request.map(Body::new)).await;
                if let Some(hijack) = response.extensions_mut().remove() {
                    let _ = hijacks.try_send(hijack);
                    // hyper must not write a response.
                    std::future::pending::<()>().await;
                }
                Ok::<_, Infallible>(response)
            })
        });
        let mut http = builder
            // `nc` and `socat` close their side after the request, and still want the response.
            .half_close(self.hangup.is_noticed())
            .title_case_headers(true)
            .serve_connection(TokioIo::new(self.transport), service);
        let hijack = tokio::select! {
            biased;
            _ = &mut http => None,
            hijack = hijacked.recv() => hijack,
            () = self.hangup.wait() => None,
        };
        if let Some(hijack) = hijack {
            let (transport, unread) = {
                let parts = http.into_parts();
                (parts.io.into_inner(), parts.read_buf)
            };
            hijack.run(transport, unread, self.hangup).await;
        }
    }
}
