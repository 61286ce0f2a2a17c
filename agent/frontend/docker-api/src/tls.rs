//! TCP, for clients that have a certificate. There is no TCP without one: the API gives root
//! access.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use connections::{Client, Connections};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;

use crate::http::Caller;
use crate::http::hijack::Hangup;
use crate::server::{ACCEPT_PAUSE, Connection, Server};

/// Unfinished handshakes in all, and of one address. Beyond that, the oldest is closed.
const MAX_HANDSHAKES: usize = 256;
const HANDSHAKES_PER_CLIENT: usize = 64;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The options have the names of dockerd's.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "TCP")]
pub(crate) struct TlsOptions {
    /// Also listen on this address, such as 0.0.0.0:2376, for clients that have a certificate
    #[arg(long, value_name = "ADDRESS", requires_all = ["tlscacert", "tlscert", "tlskey"])]
    pub(crate) tcp: Option<SocketAddr>,
    /// Accept clients whose certificate this authority has signed
    #[arg(long, value_name = "FILE", requires = "tcp")]
    tlscacert: Option<PathBuf>,
    /// Read the certificate of the server from this file
    #[arg(long, value_name = "FILE", requires = "tcp")]
    tlscert: Option<PathBuf>,
    /// Read its private key from this file
    #[arg(long, value_name = "FILE", requires = "tcp")]
    tlskey: Option<PathBuf>,
}

/// A TCP port that listens.
pub(crate) struct TlsListener {
    socket: TcpListener,
    acceptor: TlsAcceptor,
}

impl TlsListener {
    /// `None` if the options don't ask for TCP.
    pub(crate) async fn open(options: &TlsOptions) -> Result<Option<TlsListener>, Box<dyn Error>> {
        let (Some(address), Some(authority), Some(certificate), Some(key)) = (
            options.tcp,
            &options.tlscacert,
            &options.tlscert,
            &options.tlskey,
        ) else {
            return Ok(None);
        };
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates(authority)?);
        let key = PrivateKeyDer::from_pem_file(key)
            .map_err(|error| format!("read the key {}: {error}", key.display()))?;
        let provider = Arc::new(trust::provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(verifier.build()?)
            .with_single_cert(certificates(certificate)?, key)?;
        let socket = TcpListener::bind(address).await;
        Ok(Some(TlsListener {
            socket: socket.map_err(|error| format!("listen on {address}: {error}"))?,
            acceptor: Arc::new(config).into(),
        }))
    }

    /// Serves clients, for ever.
    pub(crate) async fn accept(self, server: Server) {
        let mut open = Connections::<Client, JoinHandle<()>>::default();
        loop {
            let Ok((stream, address)) = self.socket.accept().await else {
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            };
            let acceptor = self.acceptor.clone();
            let server = server.clone();
            let task = tokio::spawn(async move {
                match handshake(acceptor, stream, address).await {
                    Ok(connection) => drop(server.spawn(connection)),
                    Err(error) => tracing::warn!("refused a client at {address}: {error}"),
                }
            });
            open.retain(|task| !task.is_finished());
            if let Some(oldest) = open.admit(
                address.ip().into(),
                task,
                HANDSHAKES_PER_CLIENT,
                MAX_HANDSHAKES,
            ) {
                oldest.abort();
            }
        }
    }
}

async fn handshake(
    acceptor: TlsAcceptor,
    stream: TcpStream,
    address: SocketAddr,
) -> io::Result<Connection> {
    stream.set_nodelay(true)?;
    let stream = tokio::time::timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await??;
    let certificate = stream
        .get_ref()
        .1
        .peer_certificates()
        .and_then(<[_]>::first);
    let parsed = certificate.and_then(|der| x509_parser::parse_x509_certificate(der).ok());
    let subject = parsed.map(|(_, certificate)| certificate.subject().to_string());
    Ok(Connection {
        caller: Caller {
            name: format!("certificate {:?} ({address})", subject.unwrap_or_default()),
            read_only: false,
        },
        hangup: Hangup::default(),
        transport: Box::new(stream),
    })
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let all = CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    match all {
        Ok(all) if all.is_empty() => Err(format!("{} has no certificate", path.display())),
        all => all.map_err(|error| format!("read the certificate {}: {error}", path.display())),
    }
}
