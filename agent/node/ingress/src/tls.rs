//! Selects the certificate for a client.

use std::collections::HashMap;
use std::sync::Arc;

use rustls::ServerConfig;
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use crate::config::Certificate;

/// The TLS configuration of a port.
#[derive(Debug)]
pub(crate) struct TlsServer {
    /// It offers HTTP/2 and HTTP/1.1.
    pub(crate) usual: Arc<ServerConfig>,
    /// The configuration for sites with `http2: false`.
    pub(crate) only_http1: Arc<ServerConfig>,
}

/// Builds the TLS configuration, and lists the certificates' problems. `None` if no certificate is
/// valid.
pub(crate) fn server(certificates: &[Certificate]) -> (Option<Arc<TlsServer>>, Vec<String>) {
    let mut usable = Certificates::default();
    let mut errors = Vec::new();
    for certificate in certificates {
        match read(certificate) {
            Ok(key) => usable.add(certificate, key),
            Err(reason) => errors.push(format!(
                "certificate of {}: {reason}",
                if certificate.hosts.is_empty() {
                    "every host".to_owned()
                } else {
                    certificate.hosts.join(", ")
                }
            )),
        }
    }
    if errors.len() == certificates.len() {
        return (None, errors);
    }
    let config = ServerConfig::builder_with_provider(Arc::new(trust::provider()))
        .with_safe_default_protocol_versions()
        .map(|builder| {
            builder
                .with_no_client_auth()
                .with_cert_resolver(Arc::new(usable))
        });
    match config {
        Ok(mut config) => {
            config.alpn_protocols = vec![b"http/1.1".to_vec()];
            config.ignore_client_order = true;
            config.send_tls13_tickets = 1;
            match ring::Ticketer::new() {
                Ok(ticketer) => config.ticketer = ticketer,
                Err(error) => errors.push(format!("resume TLS sessions: {error}")),
            }
            let only_http1 = Arc::new(config.clone());
            config.alpn_protocols.insert(0, b"h2".to_vec());
            let usual = Arc::new(config);
            (Some(Arc::new(TlsServer { usual, only_http1 })), errors)
        }
        Err(error) => {
            errors.push(format!("set up TLS: {error}"));
            (None, errors)
        }
    }
}

fn read(certificate: &Certificate) -> Result<Arc<CertifiedKey>, String> {
    let chain = CertificateDer::pem_slice_iter(certificate.certificate_pem.as_bytes())
        .collect::<Result<Vec<_>, _>>()
        .map_err(|error| format!("it is not in PEM: {error}"))?;
    if chain.is_empty() {
        return Err("the file contains no certificate: use PEM format, leaf first".to_owned());
    }
    let key = PrivateKeyDer::from_pem_slice(certificate.key_pem.as_bytes())
        .map_err(|error| format!("its key is not in PEM: {error}"))?;
    let key = ring::sign::any_supported_type(&key)
        .map_err(|error| format!("its key can't be used: {error}"))?;
    let certified = CertifiedKey::new(chain, key);
    certified
        .keys_match()
        .map_err(|_| "it doesn't match its key: use the key that it was issued for")?;
    Ok(Arc::new(certified))
}

#[derive(Debug, Default)]
struct Certificates {
    exact: HashMap<String, Arc<CertifiedKey>>,
    /// Keyed by the suffix after `*.`.
    below: HashMap<String, Arc<CertifiedKey>>,
    first: Option<Arc<CertifiedKey>>,
}

impl Certificates {
    fn add(&mut self, certificate: &Certificate, key: Arc<CertifiedKey>) {
        for host in &certificate.hosts {
            match host.strip_prefix("*.") {
                Some(suffix) => self.below.entry(suffix.to_owned()),
                None => self.exact.entry(host.clone()),
            }
            .or_insert_with(|| key.clone());
        }
        if !certificate.only_by_name {
            self.first.get_or_insert(key);
        }
    }

    fn find(&self, name: &str) -> Option<&Arc<CertifiedKey>> {
        let name = name.to_ascii_lowercase();
        self.exact
            .get(&name)
            .or_else(|| self.below.get(name.split_once('.')?.1))
    }
}

impl ResolvesServerCert for Certificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        hello
            .server_name()
            .and_then(|name| self.find(name))
            .or(self.first.as_ref())
            .cloned()
    }
}
