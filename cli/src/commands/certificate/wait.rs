//! Waits for the certificates of sites.

use std::time::{Duration, Instant, SystemTime};

use api::v1::CertificatesRequest;
use client::Client;
use console::{print_error, print_stderr, warn};
use model::http::Site;
use model::{CertificateSummary, ServiceSpec};
use spec::Timestamp;

use crate::failure::Outcome;

const TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The names for which services get automatic certificates.
pub(crate) fn names<'a>(services: impl IntoIterator<Item = &'a ServiceSpec>) -> Vec<String> {
    services
        .into_iter()
        .flat_map(Site::served)
        .flat_map(|site| site.rules.automatic.into_keys())
        .collect()
}

/// Waits for the certificates of some names, and reports on each. Returns 1 if one is not
/// valid, or `must_be_new` and could not be renewed.
pub(crate) fn wait_for(
    client: &Client,
    names: &[String],
    must_be_new: bool,
    limit: Option<Duration>,
) -> Outcome {
    let is_valid = |certificate: &CertificateSummary| {
        let now = Timestamp::from(SystemTime::now());
        !must_be_new && certificate.ends_at.is_some_and(|end| end > now)
    };
    let began = Instant::now();
    let mut found = Vec::new();
    let mut is_announced = false;
    while !names.is_empty() {
        found = client
            .certificates(CertificatesRequest::default())?
            .certificates;
        found.retain(|certificate| {
            certificate.source != "secret"
                && certificate.names.iter().any(|name| names.contains(name))
        });
        if found
            .iter()
            .all(|certificate| !certificate.is_pending || is_valid(certificate))
            || began.elapsed() > limit.unwrap_or(TIMEOUT)
        {
            break;
        }
        if !std::mem::replace(&mut is_announced, true) {
            print_stderr("Waiting for certificates\n");
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    let mut code = 0;
    for certificate in &found {
        let name = certificate.names.concat();
        match (&*certificate.problem, is_valid(certificate)) {
            ("", valid) if valid || !certificate.is_pending => print_stderr(&format!(
                "{name} has a certificate from {} until {}\n",
                certificate.issuer,
                time(certificate.ends_at)
            )),
            (problem, true) => warn(problem),
            (problem, false) => {
                code = 1;
                print_error(&match problem {
                    "" => {
                        format!("{name} is still being ordered; see `minictl certificate ls`")
                    }
                    _ => format!(
                        "{problem}\nThe next attempt is at {}, or now with `minictl certificate renew '{name}'`",
                        time(certificate.renew_at)
                    ),
                });
            }
        }
    }
    Ok(code)
}

/// Formats a time to the second, or `-` for none.
pub(super) fn time(time: Option<Timestamp>) -> String {
    time.map_or("-".to_owned(), |time| format!("{time:.0}"))
}
