//! Connections to a daemon over its unix socket, and to other nodes over TLS.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::service_fn;

/// The timeout for a TCP connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout for a TLS handshake. A manager may have thousands of them to do, and a retry would
/// only add another one.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for a daemon on the same host. If it had stopped, the socket would be closed, so it
/// is only busy.
const LOCAL_TIMEOUT: Duration = Duration::from_secs(30);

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
    let address = address.to_owned();
    // hyper treats a connection as idle if its channel was dropped and one response is still
    // streaming. A node's session is in that state after each renewal of its certificate.
    let endpoint = endpoint().keep_alive_while_idle(true);
    endpoint.connect_with_connector_lazy(service_fn(move |_: Uri| {
        let (address, connector, server) = (
            address.clone(),
            TlsConnector::from(config()),
            server.clone(),
        );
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
) -> io::Result<TlsStream<TcpStream>> {
    let timed_out = |_| {
        io::Error::new(
            io::ErrorKind::TimedOut,
            format!("{address} does not answer"),
        )
    };
    let connecting = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address));
    let stream = connecting.await.map_err(timed_out)??;
    stream.set_nodelay(true)?;
    let shaking = tokio::time::timeout(HANDSHAKE_TIMEOUT, connector.connect(server, stream));
    shaking.await.map_err(timed_out)?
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
