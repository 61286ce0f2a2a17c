//! Keys, certificate requests, and the internal authority.

use model::site::KeyPair;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
};
use time::{Duration, OffsetDateTime};

use crate::error::Result;

const ROOT_LIFE: Duration = Duration::days(30 * 365);
const LEAF_LIFE: Duration = Duration::days(90);
/// How far a certificate is backdated, for clients whose clock is behind.
const BACKDATE: Duration = Duration::HOUR;

/// An ECDSA key on P-256, in PEM format.
pub(crate) fn generate() -> Result<String> {
    Ok(new_key()?.serialize_pem())
}

/// The default of `rcgen` is P-384, whose signature makes each handshake several times dearer.
fn new_key() -> Result<rcgen::KeyPair> {
    Ok(rcgen::KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?)
}

/// A request in DER format. It has no subject, because authorities refuse rcgen's default.
pub(crate) fn request(name: &str, key_pem: &str) -> Result<Vec<u8>> {
    let mut params = CertificateParams::new([name.to_owned()])?;
    params.distinguished_name = DistinguishedName::new();
    Ok(params
        .serialize_request(&rcgen::KeyPair::from_pem(key_pem)?)?
        .der()
        .to_vec())
}

pub(crate) fn new_root() -> Result<KeyPair> {
    let subject = format!("mini internal CA {:.8}", identity::new_id());
    let mut params = params(Vec::new(), &subject, ROOT_LIFE)?;
    let key = new_key()?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    Ok(KeyPair {
        certificate_pem: params.self_signed(&key)?.pem(),
        key_pem: key.serialize_pem(),
    })
}

pub(crate) fn sign(root: &KeyPair, name: &str) -> Result<KeyPair> {
    let issuer = Issuer::from_ca_cert_pem(
        &root.certificate_pem,
        rcgen::KeyPair::from_pem(&root.key_pem)?,
    )?;
    let mut params = params(vec![name.to_owned()], &format!("{name:.64}"), LEAF_LIFE)?;
    let key = new_key()?;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;
    Ok(KeyPair {
        certificate_pem: params.signed_by(&key, &issuer)?.pem(),
        key_pem: key.serialize_pem(),
    })
}

fn params(names: Vec<String>, subject: &str, life: Duration) -> Result<CertificateParams> {
    let mut params = CertificateParams::new(names)?;
    let now = OffsetDateTime::now_utc();
    params.distinguished_name.push(DnType::CommonName, subject);
    (params.not_before, params.not_after) = (now - BACKDATE, now + life);
    Ok(params)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_is_on_p256() {
        let root = new_root().unwrap();
        let leaf = sign(&root, "shop.example").unwrap();

        for key_pem in [generate().unwrap(), root.key_pem, leaf.key_pem] {
            let key = rcgen::KeyPair::from_pem(&key_pem).unwrap();
            assert_eq!(key.algorithm(), &PKCS_ECDSA_P256_SHA256);
        }
    }
}
