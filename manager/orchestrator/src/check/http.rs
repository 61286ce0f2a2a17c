//! HTTP routing rules, which are labels of the service.

use super::mistake::ValidationError;
use model::http::{self, Conflict, PREFIX, Site};
use model::{PublishMode, STACK_LABEL, ServiceSpec, UpdateOrder};
use store::View;

/// Refuses invalid labels and conflicts, and warns about labels without effect.
pub(super) fn check(
    view: &View,
    spec: &ServiceSpec,
    warnings: &mut Vec<String>,
) -> Result<(), ValidationError> {
    let sites = Site::of(spec)?;
    if !Site::is_served(spec) && spec.labels.keys().any(|name| name.starts_with(PREFIX)) {
        warnings.push(format!(
            "labels that begin with {PREFIX} have no effect without a port of mode http"
        ));
    }
    let stops_first = spec.update_config().order() == UpdateOrder::StopFirst
        || spec.task.placement.at_most_one
        || spec.task.container.written_data().is_some()
        || spec
            .endpoint
            .ports
            .iter()
            .any(|port| port.mode() == PublishMode::Host);
    if stops_first && sites[0].rules.keep_old.is_some() {
        warnings.push("`keep-old` has no effect, because the service stops first or writes to a volume; remove it".to_owned());
    }
    let stack = spec.labels.get(STACK_LABEL);
    let is_there = |name: &str| {
        let whole = stack.map(|stack| format!("{stack}_{name}"));
        view.secrets().named(name).is_some()
            || whole.is_some_and(|whole| view.secrets().named(&whole).is_some())
    };
    for secret in http::secrets(&spec.labels) {
        if !is_there(secret) {
            warnings.push(format!(
                "its port does not answer until secret `{secret}` exists; create it"
            ));
        }
    }
    // A conflict that has arisen since must not keep a service from being scaled or updated.
    if view
        .services()
        .named(&spec.name)
        .is_some_and(|known| Site::of(&known.spec).as_ref() == Ok(&sites))
    {
        return Ok(());
    }
    if let Some(why) = Site::obstacle(&sites) {
        return Err(ValidationError::UnservableSite(why));
    }
    conflicts(view, spec, &sites, warnings)
}

/// Within a stack, one service may hand a route to another, or lend it a certificate.
fn conflicts(
    view: &View,
    spec: &ServiceSpec,
    sites: &[Site],
    warnings: &mut Vec<String>,
) -> Result<(), ValidationError> {
    let others = view.services().iter().filter(|other| {
        !sites[0].ports.is_empty() && !other.removing && other.spec.name != spec.name
    });
    for other in others.map(|other| &other.spec) {
        let Some(conflict) = Site::conflict(sites, &Site::served(other)) else {
            continue;
        };
        let text = format!("service `{}` {conflict}", other.name);
        let stack = spec.labels.get(STACK_LABEL);
        match (conflict, stack == other.labels.get(STACK_LABEL)) {
            (Conflict::Route(_), true) => warnings.push(format!(
                "{text}: requests go to `{}`",
                spec.name.as_str().min(&other.name)
            )),
            (_, true) if stack.is_some() => {}
            _ => return Err(ValidationError::SiteConflict { conflict: text }),
        }
    }
    Ok(())
}
