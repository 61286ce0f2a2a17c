//! The certificates that services show to their clients. They come from other authorities than the
//! cluster's.

use std::ops::Range;

use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

/// Why a certificate can't be served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SiteError {
    /// The certificate can't be parsed.
    #[error("the certificate can't be read; use PEM format, with the site's certificate first")]
    Certificate,
    /// The key can't be parsed, or is of an unsupported kind.
    #[error(
        "the key can't be read; use an RSA, ECDSA or Ed25519 key in PEM format, without a password"
    )]
    Key,
    /// Both are valid, but not a pair.
    #[error("the key doesn't belong to the certificate; use the one that it was issued for")]
    Mismatch,
}

/// The time in which the first certificate of a PEM file is valid, in seconds since 1970 (UTC).
///
/// # Errors
/// [`SiteError::Certificate`].
pub fn validity(certificate: &[u8]) -> Result<Range<i64>, SiteError> {
    let leaf = CertificateDer::from_pem_slice(certificate).map_err(|_| SiteError::Certificate)?;
    let (_, leaf) =
        x509_parser::parse_x509_certificate(&leaf).map_err(|_| SiteError::Certificate)?;
    Ok(leaf.validity().not_before.timestamp()..leaf.validity().not_after.timestamp())
}

/// Checks that a chain of certificates can be served with a key. Both are PEM files.
///
/// # Errors
/// The first thing that is wrong with them.
pub fn check(certificate: &[u8], key: &[u8]) -> Result<(), SiteError> {
    validity(certificate)?;
    let chain = CertificateDer::pem_slice_iter(certificate).collect::<Result<_, _>>();
    let chain = chain.map_err(|_| SiteError::Certificate)?;
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| SiteError::Key)?;
    let key = any_supported_type(&key).map_err(|_| SiteError::Key)?;
    CertifiedKey::new(chain, key)
        .keys_match()
        .map_err(|_| SiteError::Mismatch)
}
