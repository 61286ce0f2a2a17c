//! HTTP routing rules, which are labels of the service.

use model::http::{Conflict, FIRST_LABELS, PREFIX, Site};
use model::site::HTTPS_LEVEL;
use model::{STACK_LABEL, ServiceSpec};
use store::View;

/// Refuses invalid labels and conflicts, and warns about labels without effect.
pub(super) fn check(
    view: &View,
    spec: &ServiceSpec,
    warnings: &mut Vec<String>,
) -> Result<(), String> {
    let site = Site::of(spec)?;
    if site.ports.is_empty() && spec.labels.keys().any(|name| name.starts_with(PREFIX)) {
        warnings.push(format!(
            "labels that begin with {PREFIX} have no effect without a port of mode http"
        ));
    }
    let stack = spec.labels.get(STACK_LABEL);
    let is_there = |name: &str| {
        let whole = stack.map(|stack| format!("{stack}_{name}"));
        view.secrets().named(name).is_some()
            || whole.is_some_and(|whole| view.secrets().named(&whole).is_some())
    };
    for secret in site.rules.secrets() {
        if !is_there(secret) {
            warnings.push(format!(
                "its port does not answer until secret `{secret}` exists; create it"
            ));
        }
    }
    // A service that an earlier version has accepted can still be scaled and updated.
    if view
        .services()
        .named(&spec.name)
        .is_some_and(|it| Site::of(&it.spec).as_ref() == Ok(&site))
    {
        return Ok(());
    }
    if let Some(why) = site.missing_port() {
        return Err(why.to_owned());
    }
    require_new_nodes(view, spec)?;
    conflicts(view, spec, &site, warnings)
}

fn require_new_nodes(view: &View, spec: &ServiceSpec) -> Result<(), String> {
    let is_later = |label: &&String| {
        label
            .strip_prefix(PREFIX)
            .is_some_and(|it| !FIRST_LABELS.contains(&it))
    };
    if let Some(label) = spec.labels.keys().find(is_later)
        && let Some(old) = view
            .nodes()
            .iter()
            .find(|it| it.description.feature_level < HTTPS_LEVEL)
    {
        return Err(format!(
            "node {} runs a version without {label}; upgrade or remove it",
            old.description.hostname
        ));
    }
    Ok(())
}

/// Within a stack, one service may hand a route to another, or lend it a certificate.
fn conflicts(
    view: &View,
    spec: &ServiceSpec,
    site: &Site,
    warnings: &mut Vec<String>,
) -> Result<(), String> {
    let others = view
        .services()
        .iter()
        .filter(|it| !site.ports.is_empty() && !it.removing && it.spec.name != spec.name);
    for other in others.map(|it| &it.spec) {
        let Some(conflict) = Site::served(other).and_then(|it| site.conflict(&it)) else {
            continue;
        };
        let (text, stack) = (
            format!("service `{}` {conflict}", other.name),
            spec.labels.get(STACK_LABEL),
        );
        match (conflict, stack == other.labels.get(STACK_LABEL)) {
            (Conflict::Route(_), true) => warnings.push(format!(
                "{text}: requests go to `{}`",
                spec.name.as_str().min(&other.name)
            )),
            (_, true) if stack.is_some() => {}
            _ => return Err(format!("{text}; change one of the two")),
        }
    }
    Ok(())
}
