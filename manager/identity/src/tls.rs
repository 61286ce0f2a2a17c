//! TLS configurations for connections between nodes.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, DigitallySignedStruct, ServerConfig, SignatureScheme};

use crate::bundle::TrustBundle;
use crate::credential::Credential;
use crate::error::IdentityError;
use crate::peer::Role;

const HTTP2: &[u8] = b"h2";
/// HTTP/2 for Raft messages between managers. These connections are handled before others.
pub const RAFT_ALPN: &[u8] = b"mini-raft";

fn tls(error: impl std::fmt::Display) -> IdentityError {
    IdentityError::Tls(error.to_string())
}

/// The cryptography provider of all TLS connections.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(trust::provider())
}

/// The server name that clients expect in a manager's certificate. Workers have another one.
pub fn server_name() -> ServerName<'static> {
    ServerName::try_from(Role::Manager.name()).expect("a DNS name")
}

/// A server with this credential. Clients may have no certificate, because joining nodes have none
/// yet. Otherwise, it must be a valid one of this cluster.
pub fn server_config(credential: &Credential) -> Result<Arc<ServerConfig>, IdentityError> {
    let verifier = WebPkiClientVerifier::builder_with_provider(
        Arc::new(credential.bundle.store()?),
        provider(),
    )
    .allow_unauthenticated()
    .build()
    .map_err(tls)?;
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(tls)?
        .with_client_cert_verifier(verifier)
        .with_single_cert(credential.chain()?, credential.key()?)
        .map_err(tls)?;
    config.alpn_protocols = vec![RAFT_ALPN.to_vec(), HTTP2.to_vec()];
    // Resumed sessions would not check whether the certificate was revoked.
    config.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

/// A client with this credential that only trusts managers of its cluster.
pub fn client_config(credential: &Credential) -> Result<Arc<ClientConfig>, IdentityError> {
    let config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(tls)?
        .with_root_certificates(credential.bundle.store()?)
        .with_client_auth_cert(credential.chain()?, credential.key()?)
        .map_err(tls)?;
    Ok(into_config(config))
}

/// Returns a copy of a client's configuration for Raft messages.
pub fn raft_config(client: &ClientConfig) -> Arc<ClientConfig> {
    let mut config = client.clone();
    config.alpn_protocols = vec![RAFT_ALPN.to_vec(), HTTP2.to_vec()];
    Arc::new(config)
}

/// A client without a certificate that only trusts managers with these roots.
pub fn anonymous_config(bundle: &TrustBundle) -> Result<Arc<ClientConfig>, IdentityError> {
    let config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(tls)?
        .with_root_certificates(bundle.store()?)
        .with_no_client_auth();
    Ok(into_config(config))
}

/// A client that accepts any server. Use it only to get the cluster's roots, and check them against
/// the digest in the join token before sending anything else.
pub fn unverified_config() -> Result<Arc<ClientConfig>, IdentityError> {
    let config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(tls)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AcceptAnyCertificate(provider())))
        .with_no_client_auth();
    Ok(into_config(config))
}

fn into_config(mut config: ClientConfig) -> Arc<ClientConfig> {
    config.alpn_protocols = vec![HTTP2.to_vec()];
    config.resumption = rustls::client::Resumption::disabled();
    Arc::new(config)
}

#[derive(Debug)]
struct AcceptAnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AcceptAnyCertificate {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls12_signature(
            message,
            certificate,
            signature,
            &self.0.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls13_signature(
            message,
            certificate,
            signature,
            &self.0.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
