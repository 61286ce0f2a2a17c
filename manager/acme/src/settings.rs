//! The defaults and the checks of [`AcmeSettings`].

use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};
use hickory_proto::rr::TSigner;
use hickory_proto::rr::rdata::tsig::TsigAlgorithm;
use instant_acme::{ExternalAccountKey, LetsEncrypt};
use model::AcmeSettings;
use model::site::Issuer;
use reqwest::Url;
use trust::TrustStore;

use crate::error::{Error, Result};

pub(crate) const LETS_ENCRYPT: &str = LetsEncrypt::Production.url();
pub(crate) const STAGING: &str = LetsEncrypt::Staging.url();
const DEFAULT_DNS_DELAY_MS: u64 = 30_000;
/// The number of seconds by which the clock of the name server may differ (RFC 8945, section 10).
const TSIG_FUDGE: u16 = 300;

pub(crate) fn directory(settings: &AcmeSettings) -> &str {
    match settings.directory() {
        "" => LETS_ENCRYPT,
        "staging" => STAGING,
        url => url,
    }
}

/// The settings with their defaults, and without keys.
pub fn shown(settings: &AcmeSettings) -> AcmeSettings {
    let without_key = |text: &str| text.rsplit_once(':').map(|(name, _)| name.to_owned());
    AcmeSettings {
        directory: Some(directory(settings).to_owned()),
        eab: without_key(settings.eab()),
        dns_key: without_key(settings.dns_key()),
        dns_delay_ms: settings.dns_delay_ms.or(Some(DEFAULT_DNS_DELAY_MS)),
        precheck: settings.precheck.or(Some(true)),
        ..settings.clone()
    }
}

/// Applies the settings that `changes` has. Another directory begins without the account, the
/// roots, the profile and the binding of the last one.
///
/// # Errors
/// [`Error::Invalid`]. Nothing has changed then.
pub fn update(issuer: &mut Issuer, changes: AcmeSettings) -> Result<()> {
    let old = issuer.settings.clone();
    let stays = changes.directory.is_none() || directory(&changes) == directory(&old);
    let new = AcmeSettings {
        directory: changes.directory.or(old.directory),
        roots_pem: changes.roots_pem.or(old.roots_pem.filter(|_| stays)),
        email: changes.email.or(old.email),
        profile: changes.profile.or(old.profile.filter(|_| stays)),
        eab: changes.eab.or(old.eab.filter(|_| stays)),
        dns_server: changes.dns_server.or(old.dns_server),
        dns_key: changes.dns_key.or(old.dns_key),
        dns_hook: changes.dns_hook.or(old.dns_hook),
        dns_delay_ms: changes.dns_delay_ms.or(old.dns_delay_ms),
        precheck: changes.precheck.or(old.precheck),
    };
    check(&new)?;
    if !has_same_account(&new, &issuer.settings) {
        issuer.account.clear();
    }
    issuer.generation += u64::from(new != issuer.settings);
    issuer.settings = new;
    Ok(())
}

pub(crate) fn has_same_account(one: &AcmeSettings, other: &AcmeSettings) -> bool {
    (directory(one), one.email(), one.eab()) == (directory(other), other.email(), other.eab())
}

fn check(settings: &AcmeSettings) -> Result<()> {
    trusted(settings)?;
    binding(settings)?;
    let has_key = signer(settings)?.is_some();
    let has_server = !settings.dns_server().is_empty();
    let hook = settings.dns_hook();
    let why = if !Url::parse(directory(settings)).is_ok_and(|url| url.scheme() == "https") {
        "the directory must be a URL that begins with https://, or `staging`"
    } else if !settings.email().is_empty() && !settings.email().contains('@') {
        "the email address has no @"
    } else if has_server && !has_key {
        "a DNS server needs a key; add --dns-key-file"
    } else if has_server && !hook.is_empty() {
        "use a DNS server or a DNS hook, and set the other one to ''"
    } else if !hook.is_empty() && !hook.starts_with('/') {
        "the DNS hook must be an absolute path"
    } else if settings.dns_delay_ms() > 3_600_000 {
        "the DNS delay must be at most 1h"
    } else {
        return Ok(());
    };
    Err(Error::Invalid(why.to_owned()))
}

fn optional<T>(text: &str, parse: fn(&str) -> Option<T>, why: &str) -> Result<Option<T>> {
    match text.trim() {
        "" => Ok(None),
        text => parse(text)
            .map(Some)
            .ok_or_else(|| Error::Invalid(why.to_owned())),
    }
}

/// Returns the certificates that are trusted for the ACME server itself.
pub(crate) fn trusted(settings: &AcmeSettings) -> Result<TrustStore> {
    let parse =
        |text: &str| trust::certificates(text.as_bytes()).filter(|_| !text.contains("PRIVATE KEY"));
    let own = optional(
        settings.roots_pem(),
        parse,
        "the CA file must have only certificates, in PEM format",
    )?;
    Ok(own.map_or(TrustStore::System, TrustStore::Only))
}

pub(crate) fn binding(settings: &AcmeSettings) -> Result<Option<ExternalAccountKey>> {
    let parse = |text: &str| {
        let (id, key) = text.rsplit_once(':')?;
        Some(ExternalAccountKey::new(
            id.to_owned(),
            &BASE64_URL_SAFE_NO_PAD
                .decode(key.trim_end_matches('='))
                .ok()?,
        ))
    };
    optional(
        settings.eab(),
        parse,
        "the EAB file must have KEY_ID:KEY, with the key in base64url",
    )
}

pub(crate) fn signer(settings: &AcmeSettings) -> Result<Option<TSigner>> {
    let parse = |text: &str| {
        let [algorithm, name, secret] = text.split(':').collect::<Vec<_>>().try_into().ok()?;
        TSigner::new(
            BASE64_STANDARD.decode(secret).ok()?,
            TsigAlgorithm::from_name(algorithm.parse().ok()?),
            name.parse().ok()?,
            TSIG_FUDGE,
        )
        .ok()
    };
    optional(
        settings.dns_key(),
        parse,
        "the DNS key must be hmac-sha256:NAME:SECRET (or -sha384, -sha512), in base64",
    )
}
