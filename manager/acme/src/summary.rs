//! Certificates as people see them, and when they need one. Pure.

use std::time::Duration;

use identity::site;
use model::site::Authority;
use model::{CertificateSummary, HttpRules, Timestamp};

use crate::error::{Error, Result};
use crate::store::State;

/// A certificate from a secret needs a person so long before its end, or in the last sixth of its
/// life if that is shorter.
const WARNING_PERIOD: Duration = Duration::from_hours(14 * 24);

impl State {
    /// The automatic certificates that services use.
    pub fn summaries(&self, now: Timestamp) -> Vec<CertificateSummary> {
        let summary = |name: &String, by: Authority, services: &Vec<String>| {
            let known = self.certificate(name);
            let due_at = self.due_at(&known, by);
            let retry_at = self.retry_at(&known, by);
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
                ends_at: known.pair.is_some().then_some(known.ends_at),
                renew_at: due_at.max(retry_at),
                is_pending: due_at <= Some(now)
                    && (retry_at.is_none() || (known.failures, known.rejections) == (1, 0)),
                problem: self.problem(name, now).unwrap_or_default(),
            }
        };
        self.wanted
            .iter()
            .map(|(name, (by, services))| summary(name, *by, services))
            .collect()
    }

    /// Why the certificate of a name needs a person.
    fn problem(&self, name: &str, now: Timestamp) -> Option<String> {
        let known = self.certificates.get(name)?;
        let by = self.wanted.get(name)?.0;
        let error = &known.error;
        let end = known.ends_at;
        let has_failed = self.retry_at(known, by).is_some();
        let is_due = self.due_at(known, by) <= Some(now);
        Some(match known.pair {
            Some(_) if known.ends_at <= now => format!(
                "the certificate of {name} expired at {end:.0}: {}",
                if has_failed {
                    error
                } else {
                    "it is being renewed"
                }
            ),
            None if has_failed => format!("{name} has no certificate: {error}"),
            Some(_) if has_failed && is_due => format!(
                "the certificate of {name} expires at {end:.0}, and its renewal has failed: {error}"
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
    now: Timestamp,
) -> CertificateSummary {
    let leaf = site::leaf(certificate);
    let problem = leaf.as_ref().map_or_else(ToString::to_string, |leaf| {
        expiry(
            Timestamp::from_secs(leaf.valid.start),
            Timestamp::from_secs(leaf.valid.end),
            now,
        )
    });
    let ends_at = leaf
        .as_ref()
        .ok()
        .map(|leaf| Timestamp::from_secs(leaf.valid.end));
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
        ends_at,
        renew_at: None,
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
    now: Timestamp,
) -> Result<()> {
    if let Some(tls) = &rules.tls
        && let Some((certificate, key)) = read(&tls.certificate).zip(read(&tls.key))
        && let Err(error) = site::check(certificate, key, rules.names(), now.into())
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
fn expiry(start: Timestamp, end: Timestamp, now: Timestamp) -> String {
    let (what, at) = match now {
        _ if now >= end => ("expired at", end),
        _ if now < start => ("is not valid before", start),
        _ if end - now < WARNING_PERIOD.min((end - start) / 6) => ("expires at", end),
        _ => return String::new(),
    };
    format!("its certificate {what} {at:.0}: deploy a new one")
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
            let day = |number: i64| Timestamp::from_secs(number * 86_400);
            let found = expiry(day(0), day(days), day(today));
            assert!(
                found.contains(expected) && found.is_empty() == expected.is_empty(),
                "{found}"
            );
        }
    }

    #[test]
    fn a_certificate_must_be_current_and_fit_its_key_and_hosts() {
        let root = crate::keys::new_root().unwrap();
        let now = crate::store::now();
        let pair = crate::keys::sign(&root, "*.a.org").unwrap();
        let check = |key: &str, host: &str, at: Timestamp| {
            site::check(
                pair.certificate_pem.as_bytes(),
                key.as_bytes(),
                [&host.to_owned()],
                at.into(),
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
            check(&pair.key_pem, "x.a.org", Timestamp::MAX),
            Some(site::SiteError::Expired(_))
        ));
    }
}
