//! The certificates that the ingress serves for services.

use std::collections::BTreeSet;

use api::v1::{CertificatesReply, CertificatesRequest};
use model::{CertificateSummary, STACK_LABEL, SecretSpec, ServiceSpec, http};
use store::{Change, View};
use tonic::Status;

use crate::clock::now_ms;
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
            .map(|it| it.meta.version)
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
    let mut all = state(view).summaries(now_ms());
    all.extend(
        view.services()
            .iter()
            .filter_map(|it| of_secret(view, &it.spec, &[], now_ms())),
    );
    all
}

/// Refuses new secrets that can't be served. Returns a warning if a certificate is not valid yet,
/// or not for long. `new` are the secrets that the same request creates.
pub(super) fn check(
    view: &View,
    spec: &ServiceSpec,
    new: &[SecretSpec],
    now_ms: i64,
) -> Result<Option<String>, Status> {
    let (name, rules) = (&spec.name, http::rules(&spec.labels).unwrap_or_default());
    let known = view
        .services()
        .named(name)
        .and_then(|it| http::rules(&it.spec.labels).ok());
    if known.is_none_or(|it| it.secrets().ne(rules.secrets()) || it.names().ne(rules.names())) {
        acme::check_secrets(&rules, |secret| content(view, spec, new, secret), now_ms)
            .map_err(|error| Status::invalid_argument(format!("service `{name}` {error}")))?;
    }
    let found = of_secret(view, spec, new, now_ms).filter(|it| !it.problem.is_empty());
    Ok(found.map(|it| format!("service `{name}`: {}", it.problem)))
}

fn of_secret(
    view: &View,
    spec: &ServiceSpec,
    new: &[SecretSpec],
    now_ms: i64,
) -> Option<CertificateSummary> {
    let secret = http::rules(&spec.labels).ok()?.tls?.certificate;
    Some(acme::of_secret(
        &spec.name,
        content(view, spec, new, &secret)?,
        now_ms,
    ))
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
