//! Certificates as people see them, and when they need one. Pure. Times are milliseconds since 1970
//! (UTC).

use identity::site;
use jiff::Timestamp;
use model::site::Authority;
use model::{CertificateSummary, HttpRules};

use crate::error::{Error, Result};
use crate::schedule::HOUR;
use crate::store::State;

/// A certificate from a secret needs a person so long before its end, or in the last sixth of its
/// life if that is shorter.
const WARNING_MS: i64 = 14 * 24 * HOUR;

impl State {
    /// The automatic certificates that services use.
    pub fn summaries(&self, now_ms: i64) -> Vec<CertificateSummary> {
        let summary = |name: &String, by: Authority, services: &Vec<String>| {
            let known = self.certificate(name);
            let due_ms = self.due_ms(&known, by);
            let retry_ms = self.retry_ms(&known, by);
            CertificateSummary {
                id: format!("name:{name}"),
                names: vec![name.clone()],
                services: services.clone(),
                source: if by == Authority::Acme {
                    "acme"
                } else {
                    "internal"
                }
                .to_owned(),
                issuer: known.issuer.clone(),
                end_ms: known.end_ms,
                renew_ms: due_ms.max(retry_ms),
                is_pending: due_ms <= now_ms
                    && (retry_ms == 0 || (known.failures, known.rejections) == (1, 0)),
                problem: self.problem(name, now_ms).unwrap_or_default(),
            }
        };
        self.wanted
            .iter()
            .map(|(name, (by, services))| summary(name, *by, services))
            .collect()
    }

    /// Why the certificate of a name needs a person.
    fn problem(&self, name: &str, now_ms: i64) -> Option<String> {
        let known = self.certificates.get(name)?;
        let by = self.wanted.get(name)?.0;
        let error = &known.error;
        let end = || time(known.end_ms);
        let has_failed = self.retry_ms(known, by) > 0;
        let is_due = self.due_ms(known, by) <= now_ms;
        Some(match known.pair {
            Some(_) if known.end_ms <= now_ms => format!(
                "the certificate of {name} expired at {}: {}",
                end(),
                if has_failed {
                    error
                } else {
                    "it is being renewed"
                }
            ),
            None if has_failed => format!("{name} has no certificate: {error}"),
            Some(_) if has_failed && is_due => format!(
                "the certificate of {name} expires at {}, and its renewal has failed: {error}",
                end()
            ),
            Some(_) if has_failed && known.record.is_some() => {
                format!("the TXT record for {name} can't be removed: {error}")
            }
            _ => return None,
        })
    }
}

/// Returns the secrets that have the certificates of a service's sites, each with the index of the
/// first site that uses it.
pub fn certificate_secrets(sites: &[HttpRules]) -> Vec<(usize, &str)> {
    let mut found: Vec<(usize, &str)> = Vec::new();
    for (index, site) in sites.iter().enumerate() {
        if let Some(tls) = &site.tls
            && !found.iter().any(|(_, known)| *known == tls.certificate)
        {
            found.push((index, &tls.certificate));
        }
    }
    found
}

/// Describes the certificate, in PEM format, that the site with this index has from a secret.
pub fn of_secret(
    service: &str,
    site: usize,
    certificate: &[u8],
    now_ms: i64,
) -> CertificateSummary {
    let leaf = site::leaf(certificate);
    let problem = leaf.as_ref().map_or_else(ToString::to_string, |leaf| {
        expiry(leaf.valid.start * 1000, leaf.valid.end * 1000, now_ms)
    });
    let leaf = leaf.unwrap_or_default();
    CertificateSummary {
        id: match site {
            0 => format!("service:{service}"),
            _ => format!("service:{service}:{}", site + 1),
        },
        names: leaf.names,
        services: vec![service.to_owned()],
        source: "secret".to_owned(),
        issuer: leaf.issuer,
        end_ms: leaf.valid.end * 1000,
        renew_ms: 0,
        is_pending: false,
        problem,
    }
}

/// Checks those secrets of a site that `read` finds.
///
/// # Errors
/// [`Error::Invalid`], whose message follows the name of the service.
pub fn check_secrets<'a>(
    rules: &HttpRules,
    read: impl Fn(&str) -> Option<&'a [u8]>,
    now_ms: i64,
) -> Result<()> {
    if let Some(tls) = &rules.tls
        && let Some((certificate, key)) = read(&tls.certificate).zip(read(&tls.key))
        && let Err(error) = site::check(certificate, key, rules.names(), now_ms)
    {
        return Err(Error::Invalid(format!(
            "can't use the secrets `{}` and `{}` for TLS: {error}",
            tls.certificate, tls.key
        )));
    }
    if let Some(name) = &rules.basic_auth
        && let Some(text) = read(name)
        && let Err(error) = model::http::users(&String::from_utf8_lossy(text))
    {
        return Err(Error::Invalid(format!(
            "can't use the secret `{name}` for basic-auth: {error}"
        )));
    }
    Ok(())
}

/// The problem with a certificate that clients refuse, or soon will; empty for none.
fn expiry(start: i64, end: i64, now: i64) -> String {
    let (what, at) = match now {
        _ if now >= end => ("expired at", end),
        _ if now < start => ("is not valid before", start),
        _ if end - now < WARNING_MS.min((end - start) / 6) => ("expires at", end),
        _ => return String::new(),
    };
    format!("its certificate {what} {}: deploy a new one", time(at))
}

fn time(ms: i64) -> Timestamp {
    Timestamp::from_second(ms / 1000).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_a_problem_shortly_before_its_end_and_outside_its_time() {
        for (days, today, expected) in [
            (90, 70, ""),
            (90, 80, "expires at"),
            (90, 90, "expired at"),
            (90, -1, "not valid before"),
            (6, 4, ""),
        ] {
            let found = expiry(0, days * 24 * HOUR, today * 24 * HOUR);
            assert!(
                found.contains(expected) && found.is_empty() == expected.is_empty(),
                "{found}"
            );
        }
    }

    #[test]
    fn a_certificate_must_be_current_and_fit_its_key_and_hosts() {
        let root = crate::keys::new_root().unwrap();
        let now = crate::store::now_ms();
        let pair = crate::keys::sign(&root, "*.a.org").unwrap();
        let check = |key: &str, host: &str, at| {
            site::check(
                pair.certificate_pem.as_bytes(),
                key.as_bytes(),
                [&host.to_owned()],
                at,
            )
            .err()
        };
        assert_eq!(
            ["x.a.org", "*.a.org", "a.org", "y.x.a.org"].map(|name| check(
                &pair.key_pem,
                name,
                now
            )
            .is_none()),
            [true, true, false, false]
        );
        assert_eq!(
            check(&root.key_pem, "x.a.org", now),
            Some(site::SiteError::Mismatch)
        );
        assert!(matches!(
            check(&pair.key_pem, "x.a.org", 2 * now),
            Some(site::SiteError::Expired(_))
        ));
    }
}
