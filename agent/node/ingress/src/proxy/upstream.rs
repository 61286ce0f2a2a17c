//! Connections to tasks.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use http::{Request, Response};
use hyper::body::Incoming;
use hyper::client::conn::{TrySendError, http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustix::net::sockopt;
use tokio::net::TcpStream;

use crate::backend::Backend;
use crate::config::Protocol;
use crate::upload::Upload;

/// The connect timeout; it allows for one lost SYN.
const CONNECT: Duration = Duration::from_millis(1500);
/// A host that acknowledges nothing for this long counts as down, even if it is still configured.
const SILENT: Duration = Duration::from_secs(15);

/// A connection that takes a request.
pub(crate) enum Sender {
    Http1(http1::SendRequest<Upload>),
    Http2(http2::SendRequest<Upload>),
}

/// A connection to this task, and whether it was used before.
pub(crate) async fn open(
    backend: &Arc<Backend>,
    thread: usize,
    protocol: Protocol,
    only_fresh: bool,
) -> io::Result<(Sender, bool)> {
    while protocol == Protocol::Http1
        && let Some(mut sender) = backend.take_idle(thread, only_fresh)
    {
        if sender.ready().await.is_ok() {
            return Ok((Sender::Http1(sender), true));
        }
    }
    if protocol == Protocol::H2c
        && let Some(mut sender) = backend.shared(thread)
        && sender.ready().await.is_ok()
    {
        return Ok((Sender::Http2(sender), true));
    }
    // Boxed, because it is large, and few requests need it.
    Ok((Box::pin(open_new(backend, thread, protocol)).await?, false))
}

async fn open_new(backend: &Backend, thread: usize, protocol: Protocol) -> io::Result<Sender> {
    let stream = TokioIo::new(connect(backend).await?);
    if protocol == Protocol::Http1 {
        let (sender, connection) = http1::handshake(stream).await.map_err(io::Error::other)?;
        tokio::spawn(connection.with_upgrades());
        return Ok(Sender::Http1(sender));
    }
    let (mut sender, connection) = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .keep_alive_interval(Duration::from_secs(10))
        .keep_alive_timeout(Duration::from_secs(5))
        .handshake(stream)
        .await
        .map_err(io::Error::other)?;
    tokio::spawn(connection);
    sender.ready().await.map_err(io::Error::other)?;
    backend.share(thread, &sender);
    Ok(Sender::Http2(sender))
}

/// Connects to a task, which remembers the outcome.
pub(crate) async fn connect(backend: &Backend) -> io::Result<TcpStream> {
    let connected = tokio::time::timeout(CONNECT, TcpStream::connect(backend.address)).await;
    let stream = match connected {
        Ok(connected) => connected.inspect_err(|error| {
            backend.connect_failed();
            if error.kind() == io::ErrorKind::ConnectionRefused {
                backend.refused();
            }
        })?,
        Err(_) => {
            backend.connect_failed();
            return Err(io::ErrorKind::TimedOut.into());
        }
    };
    backend.connected();
    stream.set_nodelay(true)?;
    set_timeouts(&stream, SILENT)?;
    Ok(stream)
}

/// Lets the kernel close the connection when the other side has acknowledged nothing for so long.
pub(crate) fn set_timeouts(stream: &TcpStream, silent: Duration) -> io::Result<()> {
    let milliseconds = u32::try_from(silent.as_millis()).unwrap_or(u32::MAX);
    sockopt::set_tcp_user_timeout(stream, milliseconds)?;
    sockopt::set_tcp_keepidle(stream, silent / 3)?;
    sockopt::set_tcp_keepintvl(stream, Duration::from_secs(1))?;
    Ok(sockopt::set_socket_keepalive(stream, true)?)
}

impl Sender {
    /// Sends a request. If an error returns the request, it was not sent.
    pub(crate) async fn send(
        &mut self,
        request: Request<Upload>,
    ) -> Result<Response<Incoming>, TrySendError<Request<Upload>>> {
        match self {
            Self::Http1(sender) => sender.try_send_request(request).await,
            Self::Http2(sender) => sender.try_send_request(request).await,
        }
    }
}
