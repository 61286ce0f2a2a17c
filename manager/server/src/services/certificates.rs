//! Checks the certificates that the ingress serves for services.

use std::ops::Range;

use identity::site;
use jiff::Timestamp;
use model::http::TlsSecrets;
use model::{STACK_LABEL, SecretSpec, ServiceSpec};
use store::View;
use tonic::Status;

/// A certificate needs a person this many seconds before its end, or in the last sixth of its life
/// if that is shorter.
const RENEWAL_TIME: i64 = 14 * 24 * 3600;

/// Refuses a new certificate that can't be served. Returns a warning if it is not valid now, or not
/// for long. `new` are the secrets that the same request creates.
pub(super) fn check(
    view: &View,
    spec: &ServiceSpec,
    new: &[SecretSpec],
    now_ms: i64,
) -> Result<Option<String>, Status> {
    let name = &spec.name;
    let known = view
        .services()
        .named(name)
        .and_then(|known| secrets(&known.spec));
    let Some(tls) = secrets(spec).filter(|tls| Some(tls) != known.as_ref()) else {
        return Ok(None);
    };
    let read = |secret| content(view, spec, new, secret);
    let Some((certificate, key)) = read(&tls.certificate).zip(read(&tls.key)) else {
        return Ok(None);
    };
    let valid = site::check(certificate, key).and_then(|()| site::validity(certificate));
    let valid = valid.map_err(|error| {
        Status::invalid_argument(format!(
            "service `{name}` can't use the secrets `{}` and `{}` for TLS: {error}",
            tls.certificate, tls.key
        ))
    })?;
    Ok(problem(&valid, now_ms).map(|problem| format!("service `{name}`: {problem}")))
}

/// The time in which the certificate of a service is valid, in seconds since 1970 (UTC).
pub(crate) fn validity(view: &View, spec: &ServiceSpec) -> Option<Range<i64>> {
    site::validity(content(view, spec, &[], &secrets(spec)?.certificate)?).ok()
}

/// The problem with a certificate that clients refuse, or soon will.
pub(super) fn problem(valid: &Range<i64>, now_ms: i64) -> Option<String> {
    let (what, time) = match now_ms / 1000 {
        now if now >= valid.end => ("expired at", valid.end),
        now if now < valid.start => ("is not valid before", valid.start),
        now if valid.end - now < RENEWAL_TIME.min((valid.end - valid.start) / 6) => {
            ("expires at", valid.end)
        }
        _ => return None,
    };
    let time = Timestamp::from_second(time).unwrap_or(Timestamp::MAX);
    Some(format!("its certificate {what} {time}: deploy a new one"))
}

fn secrets(spec: &ServiceSpec) -> Option<TlsSecrets> {
    model::http::rules(&spec.labels).ok()?.tls
}

/// The content of a secret, whose name may lack the prefix of the service's stack.
fn content<'a>(
    view: &'a View,
    spec: &ServiceSpec,
    new: &'a [SecretSpec],
    name: &str,
) -> Option<&'a [u8]> {
    let find = |name: &str| {
        let stored = view.secrets().named(name).map(|secret| &secret.spec);
        stored.or_else(|| new.iter().find(|secret| secret.name == name))
    };
    let in_stack = || find(&format!("{}_{name}", spec.labels.get(STACK_LABEL)?));
    find(name).or_else(in_stack).map(|secret| &secret.data[..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_a_problem_shortly_before_its_end_and_outside_its_time() {
        const DAY: i64 = 86_400;
        for (days, today, expected) in [
            (90, 70, None),
            (90, 80, Some("expires at")),
            (90, 90, Some("expired at")),
            (90, -1, Some("not valid before")),
            (6, 4, None),
        ] {
            let found = problem(&(0..days * DAY), today * DAY * 1000);
            assert_eq!(found.is_some(), expected.is_some(), "{found:?}");
            assert!(
                found
                    .unwrap_or_default()
                    .contains(expected.unwrap_or_default())
            );
        }
    }
}
