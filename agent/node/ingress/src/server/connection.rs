//! One client's connection from the first byte to the last.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use http::{Request, Response, Version};
use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto::Builder;
use rustls::server::Acceptor;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

use super::backlog::{Queued, paced};
use super::client_connection::{ClientConnection, ConnectionGuard, Visitor};
use super::interim::WithInterim;
use super::metered::{Metered, SILENT, set_timeout};
use super::permits::Permit;
use super::port::PortContext;
use super::proxy_protocol;
use super::streams::StreamExecutor;
use crate::proxy::{self, Download, LONGEST_HEAD, MOST_HEADERS};

/// The timeout for the TLS handshake and the first request.
const FIRST: Duration = Duration::from_secs(10);
/// The timeout from one request to the last header of the next.
const NEXT: Duration = Duration::from_secs(60);
/// The timeout from one request to the last header of the next, while the port closes.
const CLOSING: Duration = Duration::from_secs(5);
/// The time that requests get to finish when their port closes.
pub(crate) const FINISH: Duration = Duration::from_secs(30);
/// Time for a graceful close.
const LEAVE: Duration = Duration::from_secs(1);
/// After this idle time, HTTP/1 over TLS gives up its buffers.
const REST: Duration = Duration::from_millis(250);
/// Concurrent requests per connection.
const STREAMS: u32 = 250;

/// A client that has connected.
pub(crate) struct Accepted {
    pub(crate) stream: std::net::TcpStream,
    pub(crate) client: SocketAddr,
    pub(crate) port: Arc<PortContext>,
    pub(crate) permit: Permit,
}

/// Serves a client until it or the port is gone.
pub(crate) async fn serve(thread: usize, accepted: Accepted, counted: ConnectionGuard) {
    let Accepted {
        stream,
        client,
        port,
        permit,
    } = accepted;
    let Ok(mut stream) = TcpStream::from_std(stream) else {
        return;
    };
    // On failure the connection still works, but a dead peer goes unnoticed.
    let _ = set_timeout(&stream, SILENT);
    let mut announced = None;
    if port.proxy_protocol.load(Relaxed) {
        match Box::pin(timeout(FIRST, proxy_protocol::read(&mut stream))).await {
            Ok(Ok(client)) => announced = client,
            _ => return,
        }
    }
    let secure = port.is_secure();
    let connection = Arc::new(ClientConnection::new(
        port.clone(),
        thread,
        Visitor::new(client.ip().to_canonical(), secure),
        announced,
        permit,
        counted,
    ));
    // Boxed, so that a connection has no memory for a protocol that it doesn't use, nor before it
    // is started.
    if !secure {
        let stream = Metered::new(stream, connection.clone());
        return Box::pin(requests(connection, &port, stream)).await;
    }
    if let Some(stream) = Box::pin(shake_hands(stream, &connection, &port)).await {
        match stream.get_ref().1.alpn_protocol() {
            Some(b"h2") => Box::pin(requests(connection, &port, stream)).await,
            _ => Box::pin(requests_with_rests(&connection, &port, stream)).await,
        }
    }
}

async fn shake_hands(
    mut stream: TcpStream,
    connection: &Arc<ClientConnection>,
    port: &PortContext,
) -> Option<Box<TlsStream<Metered>>> {
    let server = port.tls.load_full()?;
    let shaken = timeout(FIRST, async {
        let mut first = [0];
        match stream.peek(&mut first).await {
            Ok(1) if first[0].is_ascii_uppercase() => {
                let _ = stream.write_all(CLEAR_TEXT).await;
                None
            }
            Ok(1) => {
                let stream = Metered::new(stream, connection.clone());
                let acceptor = LazyConfigAcceptor::new(Acceptor::default(), stream);
                let start = acceptor.await.ok()?;
                let name = start
                    .client_hello()
                    .server_name()
                    .map(str::to_ascii_lowercase);
                let config = if proxy::refuses_http2(&port.table.load(), &name.unwrap_or_default())
                {
                    &server.only_http1
                } else {
                    &server.usual
                };
                start.into_stream(config.clone()).await.ok().map(Box::new)
            }
            _ => None,
        }
    });
    shaken.await.ok()?
}

/// The reply to plain HTTP on a TLS port.
const CLEAR_TEXT: &[u8] = b"HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\n\
    content-length: 28\r\nconnection: close\r\n\r\nthis port serves https only\n";

/// The request parser for HTTP/1 and HTTP/2. It sends no pings, which a busy client would miss: TCP
/// finds those that are gone.
pub(crate) fn reader<E>(executor: E) -> Builder<E> {
    let mut builder = Builder::new(executor);
    builder
        .http1()
        .max_buf_size(LONGEST_HEAD)
        .max_headers(MOST_HEADERS)
        .title_case_headers(true);
    builder
        .http2()
        .max_concurrent_streams(STREAMS)
        .max_header_list_size(u32::try_from(LONGEST_HEAD).unwrap_or(u32::MAX));
    builder
}

async fn requests<S>(client: Arc<ClientConnection>, port: &PortContext, stream: S)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let builder = reader(StreamExecutor(client.clone()));
    let io = TokioIo::new(WithInterim::new(stream, client.clone()));
    let service = service_fn(|request| answer(&client, request));
    let connection = pin!(builder.serve_connection_with_upgrades(io, service));
    drive(
        connection,
        |connection| connection.graceful_shutdown(),
        &client,
        port,
        Duration::MAX,
    )
    .await;
}

/// Most connections are idle most of the time, and their parser takes more memory than TLS.
async fn requests_with_rests(
    client: &Arc<ClientConnection>,
    port: &PortContext,
    mut stream: Box<TlsStream<Metered>>,
) {
    loop {
        let active = async move {
            let service = service_fn(|request| answer(client, request));
            let mut connection = http1::Builder::new()
                .max_buf_size(LONGEST_HEAD)
                .max_headers(MOST_HEADERS)
                .title_case_headers(true)
                .serve_connection(
                    TokioIo::new(WithInterim::new(stream, client.clone())),
                    service,
                )
                .with_upgrades();
            let rests = drive(
                Pin::new(&mut connection),
                |connection| connection.graceful_shutdown(),
                client,
                port,
                REST,
            )
            .await;
            // Half of a pipelined request ends the connection; its client sends that again.
            connection
                .into_parts()
                .filter(|parts| rests && parts.read_buf.is_empty())
                .map(|parts| parts.io.into_inner().stream)
        };
        let Some(resting) = Box::pin(active).await else {
            return;
        };
        stream = resting;
        let mut closing = port.closing();
        let woken = async {
            tokio::select! {
                _ = stream.fill_buf() => {}
                _ = closing.wait_for(|closing| *closing) => {}
            }
        };
        // Whatever has ended the rest is dealt with as if there had been none.
        let _ = timeout(
            next_look(client.activity().idle_ms(), NEXT).unwrap_or_default(),
            woken,
        )
        .await;
    }
}

fn answer(
    client: &Arc<ClientConnection>,
    request: Request<Incoming>,
) -> impl Future<Output = Result<Response<Download>, Infallible>> + use<> {
    client
        .has_input
        .store(!request.body().is_end_stream(), Relaxed);
    let queued = (request.version() == Version::HTTP_2).then(Queued::new);
    let response = Box::pin(proxy::serve(client.clone(), request));
    async move {
        drop(queued);
        Ok(response.await)
    }
}

/// Drives a connection within its time limits. Returns `true` when it has rested for `rest`, and
/// `false` when it is over.
async fn drive<C: Future>(
    mut connection: Pin<&mut C>,
    shut_down: impl Fn(Pin<&mut C>),
    client: &ClientConnection,
    port: &PortContext,
    rest: Duration,
) -> bool {
    let mut closing = port.closing();
    let mut warned = false;
    let mut end = None;
    // The TLS handshake used part of the time.
    let mut wait = next_look(client.activity().idle_ms(), FIRST)
        .unwrap_or_default()
        .min(rest);
    loop {
        tokio::select! {
            biased;
            _ = paced(connection.as_mut()) => return false,
            // The next poll of the connection writes them.
            () = client.interim.added.notified() => {}
            _ = closing.wait_for(|closing| *closing), if end.is_none() => {
                end = Some(tokio::time::Instant::now() + port.finish());
                wait = CLOSING;
                if client.is_multiplexed() {
                    shut_down(connection.as_mut());
                }
            }
            () = tokio::time::sleep(wait) => {
                if warned {
                    return false;
                }
                let late = end.is_some_and(|end| end <= tokio::time::Instant::now());
                let allowed = match end {
                    Some(_) => CLOSING,
                    None if client.has_served() => NEXT,
                    None => FIRST,
                };
                match next_look(client.activity().idle_ms(), allowed) {
                    Some(_) if end.is_none() && client.has_rested(rest) => return true,
                    Some(next) if !late => wait = next.min(rest.saturating_mul(4)),
                    _ if late || client.has_served() => {
                        // Idle HTTP/1 closes here; HTTP/2 sends GOAWAY.
                        warned = true;
                        wait = LEAVE;
                        shut_down(connection.as_mut());
                    }
                    _ => return false,
                }
            }
        }
    }
}

/// The time until the next idle check; `None` if the idle timeout has expired.
fn next_look(idle_ms: Option<u64>, allowed: Duration) -> Option<Duration> {
    match idle_ms {
        None => Some(allowed),
        Some(idle) => allowed
            .checked_sub(Duration::from_millis(idle))
            .filter(|rest| !rest.is_zero()),
    }
}
