//! The certificates that the ingress serves for services.

use std::collections::BTreeSet;

use api::v1::{CertificatesReply, CertificatesRequest};
use model::{CertificateSummary, HttpRules, STACK_LABEL, SecretSpec, ServiceSpec, http};
use spec::Timestamp;
use store::{Change, View};
use tonic::Status;

use crate::clock::now;
use crate::leader::certificates::{cluster, published, state};
use crate::manager::Manager;

pub(super) async fn manage(
    manager: &Manager,
    request_id: &str,
    request: CertificatesRequest,
) -> Result<CertificatesReply, Status> {
    let invalid = |error: acme::Error| Status::invalid_argument(error.to_string());
    let build = |view: &View| {
        let mut changes = Vec::new();
        if let Some(settings) = request.settings.clone() {
            let mut cluster = cluster(view)?;
            acme::settings::update(cluster.issuer.get_or_insert_default(), settings)
                .map_err(invalid)?;
            changes.push(Change::update(cluster));
        }
        for name in BTreeSet::from_iter(&request.renew) {
            changes.push(Change::update(state(view).renewed(name).map_err(invalid)?));
        }
        super::request::check_size("the request", &changes).map(|()| changes)
    };
    manager.change(request_id, build).await?;
    let view = manager.read().await?;
    published(
        manager,
        view.certificates()
            .iter()
            .map(|certificate| certificate.meta.version)
            .max()
            .unwrap_or(0),
    )
    .await;
    let issuer = state(&view).issuer;
    Ok(CertificatesReply {
        certificates: summaries(&view),
        settings: Some(acme::settings::shown(&issuer.settings)),
        root_pem: issuer.root.unwrap_or_default().certificate_pem,
    })
}

/// The automatic certificates, and those from secrets.
pub(crate) fn summaries(view: &View) -> Vec<CertificateSummary> {
    let mut all = state(view).summaries(now());
    all.extend(
        view.services()
            .iter()
            .flat_map(|service| of_secrets(view, &service.spec, &[], now())),
    );
    all
}

/// Refuses new secrets that can't be served. Returns a warning if a certificate is not valid yet,
/// or not for long. `new` are the secrets that the same request creates.
pub(super) fn check(
    view: &View,
    spec: &ServiceSpec,
    new: &[SecretSpec],
    now: Timestamp,
) -> Result<Option<String>, Status> {
    let name = &spec.name;
    let known = view.services().named(name);
    let known = known.and_then(|service| http::rules(&service.spec.labels).ok());
    for site in http::rules(&spec.labels).unwrap_or_default() {
        let is_same =
            |old: &HttpRules| old.secrets().eq(site.secrets()) && old.names().eq(site.names());
        if !known.iter().flatten().any(is_same) {
            acme::check_secrets(&site, |secret| content(view, spec, new, secret), now)
                .map_err(|error| Status::invalid_argument(format!("service `{name}` {error}")))?;
        }
    }
    let mut summaries = of_secrets(view, spec, new, now).into_iter();
    let found = summaries.find(|summary| !summary.problem.is_empty());
    Ok(found.map(|summary| format!("service `{name}`: {}", summary.problem)))
}

/// Describes the certificates that a service has from secrets.
fn of_secrets(
    view: &View,
    spec: &ServiceSpec,
    new: &[SecretSpec],
    now: Timestamp,
) -> Vec<CertificateSummary> {
    let sites = http::rules(&spec.labels).unwrap_or_default();
    let describe = |(index, secret)| {
        let certificate = content(view, spec, new, secret)?;
        Some(acme::of_secret(&spec.name, index, certificate, now))
    };
    let secrets = acme::certificate_secrets(&sites).into_iter();
    secrets.filter_map(describe).collect()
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
