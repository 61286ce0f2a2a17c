//! Connections to tasks.

use std::io;
use std::net::IpAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use trust::TrustStore;

use super::headers::MOST_HEADERS;
use super::task_stream::TaskStream;
use crate::backend::{Backend, Target};
use crate::sender::{Sender, SharedConnection};
use crate::shares::{HTTP2_CONNECTIONS, Share};

/// The connect timeout; it allows for one lost SYN.
const CONNECT: Duration = Duration::from_millis(1500);
/// How many bytes of an HTTP/2 response a task may send ahead of the visitor.
const STREAM_WINDOW: u32 = 1 << 20;

static HTTP1_OVER_TLS: LazyLock<TlsConnector> = LazyLock::new(|| connector(b"http/1.1"));
static HTTP2_OVER_TLS: LazyLock<TlsConnector> = LazyLock::new(|| connector(b"h2"));

/// The right of a request to an HTTP/2 connection.
#[derive(Debug)]
pub(crate) enum Claim {
    /// It has a connection to itself, as with HTTP/1.
    Exclusive { _share: Share },
    /// Its visitor has too many of those, so it shares one with the visitor's further requests.
    Shared(Arc<SharedConnection>),
}

/// Decides whether a request of this visitor gets an HTTP/2 connection to itself.
pub(crate) fn claim(backend: &Backend, thread: usize, visitor: IpAddr) -> Claim {
    match HTTP2_CONNECTIONS.take(visitor) {
        Some(share) => Claim::Exclusive { _share: share },
        None => Claim::Shared(backend.shared(thread, visitor.into())),
    }
}

/// A connection to this task, and whether it was used before.
pub(crate) async fn open(
    backend: &Arc<Backend>,
    thread: usize,
    target: &Target,
    claim: Option<&Claim>,
    only_fresh: bool,
) -> io::Result<(Sender, bool)> {
    if let Some(Claim::Shared(shared)) = claim {
        return Box::pin(open_shared(backend, target, shared)).await;
    }
    while let Some(mut sender) = backend.take_idle(thread, only_fresh) {
        if sender.is_http2() == target.protocol.is_http2() && sender.ready().await.is_ok() {
            return Ok((sender, true));
        }
    }
    // Boxed, because it is large, and few requests need it.
    Ok((Box::pin(open_new(backend, target)).await?, false))
}

async fn open_shared(
    backend: &Backend,
    target: &Target,
    shared: &SharedConnection,
) -> io::Result<(Sender, bool)> {
    let was_used = shared.initialized();
    let opening = shared.get_or_try_init(|| async {
        match open_new(backend, target).await? {
            Sender::Http2(sender) => Ok(sender),
            Sender::Http1(_) => Err(io::Error::other("only HTTP/2 connections can be shared")),
        }
    });
    Ok((Sender::Http2(opening.await?.clone()), was_used))
}

/// Opens a connection to a task that belongs to no pool yet.
pub(crate) async fn open_new(backend: &Backend, target: &Target) -> io::Result<Sender> {
    let stream = TaskStream::new(connect(backend).await?)?;
    if !target.protocol.has_tls() {
        return shake_hands(stream, target).await;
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
    shake_hands(stream, target).await
}

/// The network decides which task has an address, so its certificate is not checked. Most are
/// self-signed.
fn connector(protocol: &[u8]) -> TlsConnector {
    let mut config = TrustStore::Anything.tls_client().with_no_client_auth();
    config.alpn_protocols = vec![protocol.to_vec()];
    Arc::new(config).into()
}

async fn shake_hands<S>(stream: S, target: &Target) -> io::Result<Sender>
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
        .initial_stream_window_size(STREAM_WINDOW)
        .max_header_list_size(256 << 10)
        .handshake(stream)
        .await
        .map_err(io::Error::other)?;
    tokio::spawn(connection);
    sender.ready().await.map_err(io::Error::other)?;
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
