//! Connections to tasks.

use std::io;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use http::{Request, Response};
use hyper::body::Incoming;
use hyper::client::conn::{TrySendError, http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use trust::Trusted;

use super::headers::MOST_HEADERS;
use super::task_stream::TaskStream;
use crate::backend::{Backend, Target};
use crate::upload::Upload;

/// The connect timeout; it allows for one lost SYN.
const CONNECT: Duration = Duration::from_millis(1500);

static HTTP1_OVER_TLS: LazyLock<TlsConnector> = LazyLock::new(|| connector(b"http/1.1"));
static HTTP2_OVER_TLS: LazyLock<TlsConnector> = LazyLock::new(|| connector(b"h2"));

/// A connection that takes a request.
pub(crate) enum Sender {
    Http1(http1::SendRequest<Upload>),
    Http2(http2::SendRequest<Upload>),
}

/// A connection to this task, and whether it was used before.
pub(crate) async fn open(
    backend: &Arc<Backend>,
    thread: usize,
    target: &Target,
    only_fresh: bool,
) -> io::Result<(Sender, bool)> {
    while !target.protocol.is_http2()
        && let Some(mut sender) = backend.take_idle(thread, only_fresh)
    {
        if sender.ready().await.is_ok() {
            return Ok((Sender::Http1(sender), true));
        }
    }
    if target.protocol.is_http2()
        && let Some(mut sender) = backend.shared(thread)
        && sender.ready().await.is_ok()
    {
        return Ok((Sender::Http2(sender), true));
    }
    // Boxed, because it is large, and few requests need it.
    Ok((Box::pin(open_new(backend, thread, target)).await?, false))
}

async fn open_new(backend: &Backend, thread: usize, target: &Target) -> io::Result<Sender> {
    let stream = TaskStream::new(connect(backend).await?)?;
    if !target.protocol.has_tls() {
        return shake_hands(stream, backend, thread, target).await;
    }
    let connector = if target.protocol.is_http2() {
        &HTTP2_OVER_TLS
    } else {
        &HTTP1_OVER_TLS
    };
    // Some servers choose their certificate by the name. A wildcard is none.
    let mut names = target.site.hosts.iter();
    let name = names.find_map(|name| ServerName::try_from(name.clone()).ok());
    let name = name.unwrap_or_else(|| backend.address.ip().into());
    let stream = connector.connect(name, stream).await;
    let stream = stream.inspect_err(|_| backend.connect_failed())?;
    shake_hands(stream, backend, thread, target).await
}

/// The network decides which task has an address, so its certificate is not checked. Most are
/// self-signed.
fn connector(protocol: &[u8]) -> TlsConnector {
    let mut config = Trusted::Anything.tls_client().with_no_client_auth();
    config.alpn_protocols = vec![protocol.to_vec()];
    Arc::new(config).into()
}

async fn shake_hands<S>(
    stream: S,
    backend: &Backend,
    thread: usize,
    target: &Target,
) -> io::Result<Sender>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let stream = TokioIo::new(stream);
    if !target.protocol.is_http2() {
        // The response is written anew for the client, so these faults of a task can't mislead it.
        let (sender, connection) = http1::Builder::new()
            .allow_obsolete_multiline_headers_in_responses(true)
            .allow_spaces_after_header_name_in_responses(true)
            .ignore_invalid_headers_in_responses(true)
            .max_headers(MOST_HEADERS)
            .title_case_headers(true)
            .handshake(stream)
            .await
            .map_err(io::Error::other)?;
        tokio::spawn(connection.with_upgrades());
        return Ok(Sender::Http1(sender));
    }
    // No pings are sent: gRPC servers close connections that have too many of them.
    let (mut sender, connection) = http2::Builder::new(TokioExecutor::new())
        .max_header_list_size(256 << 10)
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
    let connected = timeout(CONNECT, TcpStream::connect(backend.address)).await;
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
    Ok(stream)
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
