//! Connections that stop being HTTP, and carry the streams of a container in both directions.
//!
//! Docker does this with and without the header `Upgrade`, and hyper only with it. So the server
//! takes the connection away from hyper before any response is written, and this file writes the
//! head.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::HeaderMap;
use http::header::UPGRADE;
use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, Interest};
use tokio::net::UnixStream;
use tokio::time::{sleep, timeout};

use super::frame::RAW_STREAM;
use super::response::Response;
use crate::descriptor;
use crate::error::{ApiError, Result};

/// How long to wait for a client on a Unix socket to read the head of the response.
const MAX_READ_TIME: Duration = Duration::from_secs(1);
/// The time that other clients get for it, whose reads can't be seen.
const REMOTE_READ_TIME: Duration = Duration::from_millis(20);

/// A connection of any kind.
pub(crate) trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

/// Notices that a client has closed its connection, as opposed to having finished writing. Only
/// Unix sockets show the difference: the default, for other connections, never notices anything.
#[derive(Debug, Clone, Default)]
pub(crate) struct Hangup(Option<Arc<AsyncFd<OwnedFd>>>);

impl Hangup {
    pub(crate) fn of(stream: &UnixStream) -> io::Result<Hangup> {
        // epoll reports a hangup whatever the interest is, and these sockets have no priority data.
        let socket = stream.as_fd().try_clone_to_owned()?;
        let socket = descriptor::register(socket, Interest::PRIORITY)?;
        Ok(Hangup(Some(Arc::new(socket))))
    }

    pub(crate) fn is_noticed(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) async fn wait(&self) {
        match &self.0 {
            Some(socket) => drop(socket.ready(Interest::PRIORITY).await),
            None => std::future::pending().await,
        }
    }
}

/// A connection after the head of the response. It is closed when this is dropped.
pub(crate) struct Hijacked {
    pub(crate) input: Box<dyn AsyncRead + Send + Unpin>,
    pub(crate) output: Box<dyn AsyncWrite + Send + Unpin>,
    pub(crate) hangup: Hangup,
}

type Session = Box<dyn FnOnce(Hijacked) -> BoxFuture<'static, ()> + Send>;

/// A handler's wish to take over the connection. It travels as an extension of the response, which
/// must be `Clone` and `Sync`.
#[derive(Clone)]
pub(crate) struct Hijack {
    head: String,
    session: Arc<Mutex<Option<Session>>>,
}

/// A response that hands the connection to `session`: 101 if the request has asked for an upgrade,
/// otherwise 200.
pub(crate) fn response<Served>(
    request: &HeaderMap,
    content_type: &str,
    session: impl FnOnce(Hijacked) -> Served + Send + 'static,
) -> Response
where
    Served: Future<Output = ()> + Send + 'static,
{
    let head = if request.contains_key(UPGRADE) {
        format!(
            "HTTP/1.1 101 UPGRADED\r\nContent-Type: {content_type}\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n"
        )
    } else {
        format!("HTTP/1.1 200 OK\r\nContent-Type: {RAW_STREAM}\r\n\r\n")
    };
    with_head(head, session)
}

/// A response after which `serve` speaks HTTP/2 on the connection.
pub(crate) fn http2<Served>(
    request: &HeaderMap,
    serve: impl FnOnce(Box<dyn Transport>) -> Served + Send + 'static,
) -> Result<Response>
where
    Served: Future<Output = ()> + Send + 'static,
{
    if request
        .get(UPGRADE)
        .is_none_or(|protocol| protocol != "h2c")
    {
        return Err(ApiError::invalid(
            "this request needs the header Upgrade: h2c",
        ));
    }
    let head = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n";
    Ok(with_head(head.to_owned(), |connection| {
        serve(Box::new(tokio::io::join(
            connection.input,
            connection.output,
        )))
    }))
}

fn with_head<Served>(
    head: String,
    session: impl FnOnce(Hijacked) -> Served + Send + 'static,
) -> Response
where
    Served: Future<Output = ()> + Send + 'static,
{
    let session: Session = Box::new(|connection| Box::pin(session(connection)));
    let session = Arc::new(Mutex::new(Some(session)));
    let mut response = Response::default();
    response.extensions_mut().insert(Hijack { head, session });
    response
}

impl Hijack {
    /// Writes the head and runs the session. `unread` has what the client has sent after its
    /// request.
    pub(crate) async fn run(self, transport: Box<dyn Transport>, unread: Bytes, hangup: Hangup) {
        let Some(session) = self.session.lock().ok().and_then(|mut slot| slot.take()) else {
            return;
        };
        let (input, mut output) = tokio::io::split(transport);
        // If the client has gone, the session notices that itself, and cleans up.
        let _ = send_head(&self.head, &mut output, &hangup).await;
        session(Hijacked {
            input: Box::new(io::Cursor::new(unread).chain(input)),
            output: Box::new(output),
            hangup,
        })
        .await;
    }
}

/// Sends the head, and waits until the client has read it. docker-py reads the head through a
/// buffer and the rest from the socket, so it loses output that arrives together with the head.
async fn send_head(
    head: &str,
    output: &mut (impl AsyncWrite + Unpin),
    hangup: &Hangup,
) -> io::Result<()> {
    let Some(socket) = &hangup.0 else {
        output.write_all(head.as_bytes()).await?;
        output.flush().await?;
        sleep(REMOTE_READ_TIME).await;
        return Ok(());
    };
    // A Unix socket is reported as writable again whenever its peer has read something.
    let socket = descriptor::register(socket.get_ref().try_clone()?, Interest::WRITABLE)?;
    socket.writable().await?.clear_ready();
    output.write_all(head.as_bytes()).await?;
    timeout(MAX_READ_TIME, socket.writable()).await?.map(drop)
}
