//! The certificate with which a node shows who it is, when TLS no longer accepts it.

use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use sha2::{Digest, Sha256};
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::prelude::FromDer;

use crate::bundle::TrustBundle;
use crate::error::IdentityError;
use crate::peer::{Peer, peer};
use crate::tls::provider;

/// A certificate that may have expired, or be from a root that was replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FormerCertificate {
    /// The node that it names. Anybody can have written that, unless it is trusted.
    pub peer: Peer,
    /// The [`key_digest`] of its key.
    pub key_digest: String,
    /// Whether a root that is still trusted has signed it.
    pub is_trusted: bool,
}

impl FormerCertificate {
    /// Reads the first certificate of a chain (PEM) that came with a request for a new one (PEM).
    ///
    /// # Errors
    /// The request is for another key. Certificates are public, so the new one must only be of use
    /// to the holder of the old key.
    pub fn examine(
        chain_pem: &str,
        request_pem: &str,
        roots: &TrustBundle,
    ) -> Result<Self, IdentityError> {
        let key_digest = key_digest(chain_pem)?;
        if requested_key_digest(request_pem)? != key_digest {
            return Err(IdentityError::Refused(
                "it is not for the key of the node's certificate".to_owned(),
            ));
        }

        let leaf = leaf(chain_pem)?;
        let peer = peer(&leaf)?;
        let last_second = Duration::from_secs(peer.not_after.as_second().unsigned_abs());
        let verifier =
            WebPkiClientVerifier::builder_with_provider(Arc::new(roots.store()?), provider())
                .build()
                .map_err(|error| IdentityError::Tls(error.to_string()))?;
        let verdict =
            verifier.verify_client_cert(&leaf, &[], UnixTime::since_unix_epoch(last_second));

        Ok(FormerCertificate {
            peer,
            key_digest,
            is_trusted: verdict.is_ok(),
        })
    }
}

/// Returns the SHA-256 of the public key in the first certificate of a chain (PEM), in hexadecimal.
pub fn key_digest(chain_pem: &str) -> Result<String, IdentityError> {
    let unreadable = IdentityError::unreadable("the node's certificate");
    let leaf = leaf(chain_pem)?;
    let (_, certificate) =
        x509_parser::parse_x509_certificate(&leaf).map_err(|error| unreadable(&error))?;
    Ok(digest(certificate.public_key().raw))
}

fn requested_key_digest(request_pem: &str) -> Result<String, IdentityError> {
    let unreadable = IdentityError::unreadable("the certificate request");
    let (rest, pem) = x509_parser::pem::parse_x509_pem(request_pem.as_bytes())
        .map_err(|error| unreadable(&error))?;
    // Another parser reads the request for signing, and must not find a different one.
    if !rest.trim_ascii().is_empty() || request_pem.matches("-----BEGIN").count() != 1 {
        return Err(unreadable(&"there is more than one"));
    }

    let (_, request) =
        X509CertificationRequest::from_der(&pem.contents).map_err(|error| unreadable(&error))?;
    Ok(digest(request.certification_request_info.subject_pki.raw))
}

fn leaf(chain_pem: &str) -> Result<CertificateDer<'static>, IdentityError> {
    let unreadable = IdentityError::unreadable("the node's certificate");
    CertificateDer::from_pem_slice(chain_pem.as_bytes()).map_err(|error| unreadable(&error))
}

fn digest(bytes: &[u8]) -> String {
    let digest = Sha256::digest(bytes);
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use jiff::{SignedDuration, Timestamp};

    use super::*;
    use crate::{NodeKey, Role, RootCa, Validity};

    #[test]
    fn an_expired_certificate_counts_only_with_its_key_and_its_root() {
        let long_ago = Timestamp::from_second(1_600_000_000).unwrap();
        let [root, other_root] = [(); 2].map(|()| RootCa::generate("c", long_ago).unwrap());
        let [own, foreign] = [(); 2].map(|()| NodeKey::generate().unwrap().request_pem().unwrap());
        let validity = Validity::from(long_ago, SignedDuration::from_hours(1));
        let chain = root.issue(&own, "n", Role::Worker, "c", validity).unwrap();

        for (request, root, is_trusted) in [
            (&own, &root, Some(true)),
            (&own, &other_root, Some(false)),
            (&foreign, &root, None),
            (&format!("x{foreign}{own}"), &root, None),
        ] {
            let roots = TrustBundle::from_pem(root.certificate_pem()).unwrap();
            let examined = FormerCertificate::examine(&chain, request, &roots);
            assert_eq!(examined.ok().map(|former| former.is_trusted), is_trusted);
        }
    }
}
