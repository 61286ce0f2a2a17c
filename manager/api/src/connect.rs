//! Connections to a daemon over its unix socket, and to other nodes over TLS.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpSocket, TcpStream, UnixStream, lookup_host};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::service_fn;

use crate::simulation;
use crate::stream::HostStream;

/// The timeout for a TCP connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout for a TLS handshake. A manager may have thousands of them to do, and a retry would
/// only add another one.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for a daemon on the same host. If it had stopped, the socket would be closed, so it
/// is only busy.
const LOCAL_TIMEOUT: Duration = Duration::from_secs(30);
/// The largest TCP segment to or from another host, in bytes. With its headers it fits into the
/// smallest MTU of IPv6, which tunnels keep to. So a path that drops larger packets without an ICMP
/// message stops no connection.
const MAX_SEGMENT: u32 = 1200;

/// The flow-control window of HTTP/2 for images and volumes, in bytes. It is larger than what
/// Linux lets TCP have under way, so it never limits a transfer over a long distance.
pub const TRANSFER_WINDOW: u32 = 8 << 20;
/// How long the answer to a keep-alive may take on such a connection, where it waits behind the
/// data.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(20);

/// Returns whether the address of a manager is the path of a unix socket, and not `host:port`. The
/// manager of a closed cluster has such an address, which only root on its own host can reach.
pub fn is_local(address: &str) -> bool {
    address.starts_with('/')
}

/// A channel over a unix socket; connects when it is first used.
pub fn unix(path: &Path) -> Channel {
    let path: PathBuf = path.to_owned();
    let endpoint = endpoint().keep_alive_timeout(LOCAL_TIMEOUT);
    endpoint.connect_with_connector_lazy(service_fn(move |_: Uri| {
        let path = path.clone();
        async move { Ok::<_, io::Error>(TokioIo::new(UnixStream::connect(path).await?)) }
    }))
}

/// A channel to `address` (`host:port`) over TLS. It connects when it is first used, and again when
/// the connection is lost. `config` is called for each connection, because certificates are
/// renewed. Several addresses, separated by commas, are tried in order.
pub fn tls(
    address: &str,
    config: impl Fn() -> Arc<ClientConfig> + Send + Sync + Clone + 'static,
    server: ServerName<'static>,
) -> Channel {
    tls_with(endpoint(), address, config, server)
}

/// Returns a channel like [`tls`], with settings for transfers of images and volumes.
pub fn tls_for_transfers(
    address: &str,
    config: impl Fn() -> Arc<ClientConfig> + Send + Sync + Clone + 'static,
    server: ServerName<'static>,
) -> Channel {
    let endpoint = endpoint()
        .initial_stream_window_size(TRANSFER_WINDOW)
        .initial_connection_window_size(TRANSFER_WINDOW)
        .keep_alive_timeout(TRANSFER_TIMEOUT);
    tls_with(endpoint, address, config, server)
}

fn tls_with(
    endpoint: Endpoint,
    address: &str,
    config: impl Fn() -> Arc<ClientConfig> + Send + Sync + Clone + 'static,
    server: ServerName<'static>,
) -> Channel {
    let address = address.to_owned();
    // hyper treats a connection as idle if its channel was dropped and one response is still
    // streaming. A node's session is in that state after each renewal of its certificate.
    let endpoint = endpoint.keep_alive_while_idle(true);
    endpoint.connect_with_connector_lazy(service_fn(move |_: Uri| {
        let address = address.clone();
        let connector = TlsConnector::from(config());
        let server = server.clone();
        async move {
            let mut result = Err(io::ErrorKind::InvalidInput.into());
            for address in address.split(',') {
                result = connect_tls(address, &connector, server.clone()).await;
                if result.is_ok() {
                    break;
                }
            }
            result.map(TokioIo::new)
        }
    }))
}

async fn connect_tls(
    address: &str,
    connector: &TlsConnector,
    server: ServerName<'static>,
) -> io::Result<TlsStream<HostStream>> {
    let timed_out = |_| {
        io::Error::new(
            io::ErrorKind::TimedOut,
            format!("{address} does not answer"),
        )
    };
    let connecting = tokio::time::timeout(CONNECT_TIMEOUT, plain(address));
    let stream = connecting.await.map_err(timed_out)??;
    let shaking = tokio::time::timeout(HANDSHAKE_TIMEOUT, connector.connect(server, stream));
    shaking.await.map_err(timed_out)?
}

/// Opens a connection to `host:port` or to a [local](is_local) address, without TLS and without a
/// timeout.
pub async fn plain(address: &str) -> io::Result<HostStream> {
    if is_local(address) {
        return UnixStream::connect(address).await.map(HostStream::Local);
    }
    if let Some(host) = simulation::host() {
        let address = address.parse().map_err(io::Error::other)?;
        return host.connect(address).await.map(HostStream::Simulated);
    }

    let stream = connect_tcp(address).await?;
    tune(&stream)?;
    Ok(HostStream::Tcp(stream))
}

/// Connects to the first address of a host that accepts.
async fn connect_tcp(address: &str) -> io::Result<TcpStream> {
    let mut result = Err(io::ErrorKind::AddrNotAvailable.into());
    for address in lookup_host(address).await? {
        let socket = match address {
            SocketAddr::V4(_) => TcpSocket::new_v4()?,
            SocketAddr::V6(_) => TcpSocket::new_v6()?,
        };
        if !address.ip().is_loopback() {
            // The size is announced in the handshake, so it holds for both directions. Not every
            // system lets it be set.
            let _ = SockRef::from(&socket).set_tcp_mss(MAX_SEGMENT);
        }
        result = socket.connect(address).await;
        if result.is_ok() {
            break;
        }
    }
    result
}

/// Prepares either end of an established connection between hosts.
///
/// It asks for BBR, because CUBIC takes each loss for congestion, and crawls on a long link that
/// loses one packet in hundreds. This has to follow the handshake, which applies the algorithm of
/// the route.
pub fn tune(stream: &TcpStream) -> io::Result<()> {
    // The kernel may not have BBR, or allow it only to root.
    #[cfg(target_os = "linux")]
    let _ = SockRef::from(stream).set_tcp_congestion(b"bbr");
    stream.set_nodelay(true)
}

/// A channel over whatever `open` returns; called when it is first used, and again when the
/// connection is lost.
pub fn through<I, F>(open: impl Fn() -> F + Send + Sync + Clone + 'static) -> Channel
where
    I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    F: Future<Output = io::Result<I>> + Send + 'static,
{
    endpoint().connect_with_connector_lazy(service_fn(move |_: Uri| {
        let opening = open();
        async move { Ok::<_, io::Error>(TokioIo::new(opening.await?)) }
    }))
}

fn endpoint() -> Endpoint {
    // This address is never used: the connector knows where to connect.
    Endpoint::from_static("http://mini")
        .http2_keep_alive_interval(Duration::from_secs(10))
        .keep_alive_timeout(Duration::from_secs(5))
        .initial_stream_window_size(1 << 20)
        .initial_connection_window_size(4 << 20)
        .tcp_nodelay(true)
}
