//! Serves the page, and a WebSocket for its session.
//!
//! The files of the page contain no data and need no login. All data goes over the WebSocket, whose
//! first message is a token or a deploy key. There are no cookies: a browser would send them to
//! every port of the host, also to those of containers, and along with requests that other sites
//! cause.

mod files;
mod keys;
mod socket;
mod tokens;

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use connections::{Client, Connections};
use http::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, oneshot, watch};
use tokio_rustls::TlsAcceptor;

pub use tokens::TokenKey;

use crate::access::Access;
use crate::feed::Dashboard;
use crate::lock;

/// Why the dashboard can't be served.
#[derive(Debug, thiserror::Error)]
pub enum ListenError {
    /// The address can't be used.
    #[error("listen on {0} for the dashboard: {1}")]
    Bind(SocketAddr, #[source] io::Error),
    /// A file, and what it lacks.
    #[error("{0} contains no {1} in PEM format")]
    NoPem(PathBuf, &'static str),
    /// The file can't be read.
    #[error("read {0}: {1}")]
    Read(PathBuf, #[source] pem::Error),
    /// The certificate or its key is refused.
    #[error("use the certificate {0}: {1}")]
    Certificate(PathBuf, #[source] rustls::Error),
}

/// Connections that have not logged in: the maximum of one client and of all. Beyond that, the
/// oldest one is closed.
const MAX_OF_CLIENT: usize = 64;
const MAX_ANONYMOUS: usize = 256;
/// How long a connection may stay without logging in.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_VIEWERS: usize = 100;
/// The maximum size of a request's head, in bytes. It includes the cookies of other servers on the
/// same host.
const MAX_HEAD_BYTES: usize = 32 << 10;
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A port for the page.
pub struct Listener {
    socket: TcpListener,
    tls: Option<TlsAcceptor>,
}

/// The state that all connections share.
struct Server {
    dashboard: Dashboard,
    access: Access,
    key: watch::Receiver<TokenKey>,
    /// Dropping the sender closes the connection.
    anonymous: Mutex<Connections<Client, oneshot::Sender<()>>>,
    seats: Semaphore,
}

impl Listener {
    /// Listens on an address, with TLS if the PEM files of a certificate chain and its key are
    /// given.
    ///
    /// # Errors
    /// A sentence that names the address or the file.
    pub async fn bind(
        address: SocketAddr,
        tls: Option<(&Path, &Path)>,
    ) -> Result<Listener, ListenError> {
        let tls = tls.map(|(chain, key)| acceptor(chain, key)).transpose()?;
        let bound = TcpListener::bind(address).await;
        let socket = bound.map_err(|error| ListenError::Bind(address, error))?;
        Ok(Listener { socket, tls })
    }

    /// The address on which it listens.
    ///
    /// # Errors
    /// The socket doesn't know its address.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// The address of the page. If it listens on all addresses, the URL has the name of this host.
    ///
    /// # Errors
    /// The socket doesn't know its address.
    pub fn url(&self) -> io::Result<String> {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        Ok(match self.socket.local_addr()? {
            all if all.ip().is_unspecified() => {
                format!("{scheme}://{}:{}/", engine::system::name(), all.port())
            }
            address => format!("{scheme}://{address}/"),
        })
    }

    /// Serves viewers for ever. When the key is replaced, all of them are logged out.
    pub async fn serve(self, dashboard: Dashboard, access: Access, key: watch::Receiver<TokenKey>) {
        let server = Arc::new(Server {
            dashboard,
            access,
            key,
            anonymous: Mutex::default(),
            seats: Semaphore::new(MAX_VIEWERS),
        });
        loop {
            match self.socket.accept().await {
                Ok((stream, peer)) => drop(tokio::spawn(serve_connection(
                    Arc::clone(&server),
                    self.tls.clone(),
                    stream,
                    peer,
                ))),
                // Most likely there are no descriptors left, until others close theirs.
                Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
            }
        }
    }
}

fn acceptor(chain: &Path, key: &Path) -> Result<TlsAcceptor, ListenError> {
    let unreadable = |what, path: &Path, error| match error {
        pem::Error::NoItemsFound => ListenError::NoPem(path.to_owned(), what),
        other => ListenError::Read(path.to_owned(), other),
    };
    let certificates = CertificateDer::from_pem_file(chain)
        .and_then(|_| CertificateDer::pem_file_iter(chain)?.collect());
    let certificates = certificates.map_err(|error| unreadable("certificate", chain, error))?;
    let key =
        PrivateKeyDer::from_pem_file(key).map_err(|error| unreadable("private key", key, error))?;
    let config = rustls::ServerConfig::builder_with_provider(trust::provider().into())
        .with_safe_default_protocol_versions()
        .and_then(|config| {
            config
                .with_no_client_auth()
                .with_single_cert(certificates, key)
        });
    let config = config.map_err(|error| ListenError::Certificate(chain.to_owned(), error))?;
    Ok(Arc::new(config).into())
}

async fn serve_connection(
    server: Arc<Server>,
    tls: Option<TlsAcceptor>,
    stream: TcpStream,
    peer: SocketAddr,
) {
    let (open, displaced) = oneshot::channel();
    let number = {
        let mut anonymous = lock(&server.anonymous);
        let client = Client::from(peer.ip());
        if let Some(oldest) = anonymous.surplus(&client, MAX_OF_CLIENT, MAX_ANONYMOUS) {
            anonymous.remove(oldest);
        }
        anonymous.add(client, open)
    };
    let log_in = async {
        stream.set_nodelay(true).ok()?;
        let upgraded = match tls {
            Some(tls) => serve_files(tls.accept(stream).await.ok()?).await?,
            None => serve_files(stream).await?,
        };
        socket::receive_token(upgraded).await
    };
    let login = tokio::select! {
        login = tokio::time::timeout(LOGIN_TIMEOUT, log_in) => login.ok().flatten(),
        _ = displaced => None,
    };
    lock(&server.anonymous).remove(number);
    if let Some((socket, token)) = login {
        let seat = server.seats.try_acquire();
        let viewer = socket::Viewer {
            dashboard: &server.dashboard,
            access: server.access,
            key: server.key.clone(),
            peer,
            has_seat: seat.is_ok(),
        };
        viewer.serve(socket, &token).await;
    }
}

/// Answers HTTP requests. Returns the connection if it becomes a WebSocket.
async fn serve_files(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> Option<hyper::upgrade::Upgraded> {
    let upgrade = Mutex::new(None);
    let service = service_fn(|mut request: Request<Incoming>| {
        let response = files::answer(&request);
        if response.status().is_informational() {
            *lock(&upgrade) = Some(hyper::upgrade::on(&mut request));
        }
        std::future::ready(Ok::<_, Infallible>(response))
    });
    let mut http = hyper::server::conn::http1::Builder::new();
    let connection = http
        .max_buf_size(MAX_HEAD_BYTES)
        .max_header_size(MAX_HEAD_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    connection.with_upgrades().await.ok()?;
    let upgrade = lock(&upgrade).take()?;
    upgrade.await.ok()
}
