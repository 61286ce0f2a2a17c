#![forbid(unsafe_code)]
//! Decides which servers a TLS client believes. Every client that talks to something outside the
//! cluster gets its configuration here: for registries, S3, ACME, syslog, webhooks and downloads.
//!
//! A server is believed if a trusted certificate has signed its own, or if its own is trusted.
//! rustls alone would refuse the second for what `openssl req -x509` makes, because that is marked
//! as an authority. Go and OpenSSL accept it.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{
    WantsClientCert, verify_server_cert_signed_by_trust_anchor, verify_server_name,
};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, Error, RootCertStore,
    SignatureScheme,
};

/// Returns the cryptography of all our TLS clients and servers.
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange: see docs/design/decisions.md"
)]
pub fn provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// The certificates that a client trusts.
#[derive(Debug)]
pub enum TrustStore {
    /// The certificates of this host, or of `SSL_CERT_FILE` and `SSL_CERT_DIR`.
    System,
    /// The system's certificates, and the given ones.
    SystemAnd(Vec<CertificateDer<'static>>),
    /// Only the given certificates.
    Only(Vec<CertificateDer<'static>>),
    /// Any certificate. The connection is encrypted, but the server is not authenticated.
    Anything,
}

impl TrustStore {
    /// Begins the configuration of a TLS client, which lacks only its own certificate.
    pub fn tls_client(self) -> ConfigBuilder<ClientConfig, WantsClientCert> {
        let provider = crate::provider();
        let verifier = Verifier::new(self, provider.signature_verification_algorithms);
        ClientConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
    }

    /// Begins an HTTP client.
    pub fn http_client(self) -> reqwest::ClientBuilder {
        http_client(self.tls_client().with_no_client_auth())
    }
}

/// Begins an HTTP client with a configuration from [`TrustStore::tls_client`].
pub fn http_client(tls: ClientConfig) -> reqwest::ClientBuilder {
    reqwest::Client::builder().tls_backend_preconfigured(tls)
}

/// Returns the certificates in a PEM file; `None` if it has none, or a damaged one.
pub fn certificates(pem: &[u8]) -> Option<Vec<CertificateDer<'static>>> {
    let all: Vec<_> = CertificateDer::pem_slice_iter(pem)
        .collect::<Result<_, _>>()
        .ok()?;
    (!all.is_empty()).then_some(all)
}

#[derive(Debug)]
struct Verifier {
    /// `None` if any certificate is accepted.
    trusted: Option<Vec<CertificateDer<'static>>>,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    fn new(trusted: TrustStore, algorithms: WebPkiSupportedAlgorithms) -> Verifier {
        let system = || rustls_native_certs::load_native_certs().certs;
        let trusted = match trusted {
            TrustStore::System => Some(system()),
            TrustStore::SystemAnd(more) => Some([system(), more].concat()),
            TrustStore::Only(certificates) => Some(certificates),
            TrustStore::Anything => None,
        };
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted.iter().flatten().cloned());
        Verifier {
            trusted,
            roots,
            algorithms,
        }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match &self.trusted {
            None => {}
            Some(trusted) if trusted.iter().any(|known| **known == **leaf) => {
                verify_trusted_leaf(leaf, name, now)?;
            }
            Some(_) => {
                let leaf = ParsedCertificate::try_from(leaf)?;
                let roots = &self.roots;
                let algorithms = self.algorithms.all;
                verify_server_cert_signed_by_trust_anchor(
                    &leaf,
                    roots,
                    intermediates,
                    now,
                    algorithms,
                )?;
                verify_server_name(&leaf, name)?;
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.trusted.is_none() {
            // It would prove nothing, and fails for the old certificates that some servers have.
            return Ok(HandshakeSignatureValid::assertion());
        }
        verify_tls12_signature(message, leaf, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.trusted.is_none() {
            return Ok(HandshakeSignatureValid::assertion());
        }
        verify_tls13_signature(message, leaf, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Checks the time and the name of a certificate that is trusted itself. Without alternative names,
/// its common name counts (RFC 6125, section 6.4.4).
fn verify_trusted_leaf(
    leaf: &CertificateDer<'_>,
    name: &ServerName<'_>,
    now: UnixTime,
) -> Result<(), Error> {
    let (_, parsed) =
        x509_parser::parse_x509_certificate(leaf).map_err(|_| CertificateError::BadEncoding)?;
    let now = now.as_secs().cast_signed();
    if now < parsed.validity().not_before.timestamp() {
        return Err(CertificateError::NotValidYet.into());
    }
    if now > parsed.validity().not_after.timestamp() {
        return Err(CertificateError::Expired.into());
    }
    let mut common_names = parsed.subject().iter_common_name();
    let is_named = matches!(parsed.subject_alternative_name(), Ok(None))
        && common_names.any(|common| {
            common
                .as_str()
                .is_ok_and(|common| common.eq_ignore_ascii_case(&name.to_str()))
        });
    if is_named {
        return Ok(());
    }
    verify_server_name(&ParsedCertificate::try_from(leaf)?, name)
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair, date_time_ymd};

    use super::*;

    /// Makes a certificate like that of `openssl req -x509`.
    fn self_signed(names: &[&str], last_year: i32) -> CertificateDer<'static> {
        let names: Vec<String> = names.iter().map(ToString::to_string).collect();
        let mut params = CertificateParams::new(names).unwrap();
        params.distinguished_name.push(DnType::CommonName, "common");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = date_time_ymd(last_year, 1, 1);
        let key = KeyPair::generate().unwrap();
        params.self_signed(&key).unwrap().der().clone()
    }

    #[test]
    fn a_trusted_certificate_counts_for_its_names_until_it_expires() {
        let check =
            |shown: &CertificateDer<'static>, trusted: &CertificateDer<'static>, name: &str| {
                let provider = crate::provider();
                let trusted = TrustStore::Only(vec![trusted.clone()]);
                let verifier = Verifier::new(trusted, provider.signature_verification_algorithms);
                let name = ServerName::try_from(name).unwrap();
                let verdict = verifier.verify_server_cert(shown, &[], &name, &[], UnixTime::now());
                verdict.is_ok()
            };
        let good = self_signed(&["registry", "192.0.2.1"], 2200);
        assert!(check(&good, &good, "registry"));
        assert!(check(&good, &good, "192.0.2.1"));
        assert!(!check(&good, &good, "other"));
        assert!(!check(&good, &good, "common"));
        assert!(!check(&self_signed(&["registry"], 2200), &good, "registry"));

        let expired = self_signed(&["registry"], 2001);
        assert!(!check(&expired, &expired, "registry"));
        let without_names = self_signed(&[], 2200);
        assert!(check(&without_names, &without_names, "common"));
        assert!(!check(&without_names, &without_names, "other"));
    }
}
