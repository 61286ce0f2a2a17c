//! The certificates that services show to their clients. They come from other authorities than the
//! cluster's.

use std::ops::Range;

use jiff::Timestamp;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use x509_parser::extensions::GeneralName;

/// Why a certificate can't be served.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SiteError {
    /// The certificate can't be parsed.
    #[error("the certificate can't be read; use X.509 v3 in PEM format, with the site's first")]
    Certificate,
    /// The key can't be parsed, or is of an unsupported kind.
    #[error(
        "the key can't be read; use an RSA, ECDSA or Ed25519 key in PEM format, without a password"
    )]
    Key,
    /// The key and the certificate are both valid, but not a pair.
    #[error("the key doesn't belong to the certificate; use the one that it was issued for")]
    Mismatch,
    /// It has expired at this time.
    #[error("the certificate expired at {0}; use a new one")]
    Expired(Timestamp),
    /// A name that it lacks, and those that it has.
    #[error("the certificate is not valid for {0}, only for: {1}")]
    OtherNames(String, String),
}

/// What the first certificate of a chain says.
#[derive(Clone, Debug, Default)]
pub struct Leaf {
    /// Its DNS names and IPv4 addresses. Clients ignore the subject.
    pub names: Vec<String>,
    /// The organisation and the common name of its issuer.
    pub issuer: String,
    /// When it is valid, in seconds since 1970 (UTC).
    pub valid: Range<i64>,
}

/// Reads the first certificate of a PEM file.
///
/// # Errors
/// [`SiteError::Certificate`].
pub fn leaf(certificate: &[u8]) -> Result<Leaf, SiteError> {
    let leaf = CertificateDer::from_pem_slice(certificate).map_err(|_| SiteError::Certificate)?;
    let (_, leaf) =
        x509_parser::parse_x509_certificate(&leaf).map_err(|_| SiteError::Certificate)?;
    let names = leaf
        .subject_alternative_name()
        .map_err(|_| SiteError::Certificate)?;
    let names = names
        .iter()
        .flat_map(|name| &name.value.general_names)
        .filter_map(|name| match *name {
            GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
            GeneralName::IPAddress(&[a, b, c, d]) => Some(format!("{a}.{b}.{c}.{d}")),
            _ => None,
        });
    let issuer = leaf
        .issuer()
        .iter_organization()
        .chain(leaf.issuer().iter_common_name());
    Ok(Leaf {
        names: names.collect(),
        issuer: issuer
            .flat_map(|issuer| issuer.as_str())
            .collect::<Vec<_>>()
            .join(" "),
        valid: leaf.validity().not_before.timestamp()..leaf.validity().not_after.timestamp(),
    })
}

/// Checks that a chain of certificates can be served with a key, for these hosts. Both are PEM
/// files.
///
/// # Errors
/// The first thing that is wrong with them.
pub fn check<'a>(
    certificate: &[u8],
    key: &[u8],
    hosts: impl IntoIterator<Item = &'a String>,
    now: Timestamp,
) -> Result<Leaf, SiteError> {
    let leaf = leaf(certificate)?;
    let chain = CertificateDer::pem_slice_iter(certificate).collect::<Result<_, _>>();
    let chain = chain.map_err(|_| SiteError::Certificate)?;
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| SiteError::Key)?;
    let key = any_supported_type(&key).map_err(|_| SiteError::Key)?;
    CertifiedKey::new(chain, key)
        .keys_match()
        .map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => SiteError::Mismatch,
            _ => SiteError::Certificate,
        })?;
    if leaf.valid.end <= now.as_second() {
        return Err(SiteError::Expired(
            Timestamp::from_second(leaf.valid.end).unwrap_or_default(),
        ));
    }
    let is_covered = |host: &String| {
        leaf.names.contains(host)
            || host
                .split_once('.')
                .is_some_and(|(_, parent)| leaf.names.contains(&format!("*.{parent}")))
    };
    match hosts.into_iter().find(|host| !is_covered(host)) {
        Some(host) => Err(SiteError::OtherNames(host.clone(), leaf.names.join(", "))),
        None => Ok(leaf),
    }
}
