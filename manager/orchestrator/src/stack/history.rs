//! What a deployment has changed, and which one is running.

use std::sync::Arc;

use model::{Deployment, DeploymentOutcome, Service, ServiceSpec, Stack};
use store::View;

use super::records;
use crate::service;

/// What a deployment has changed in the services of the one before, one line each:
/// `web: image: blog:v1 -> blog:v2`.
pub fn changes(before: &[ServiceSpec], after: &[ServiceSpec]) -> Vec<String> {
    let mut lines = Vec::new();
    for new in after {
        let changes = match before.iter().find(|old| old.name == new.name) {
            Some(old) => service::changes(old, new),
            None => vec![format!("added, with image {}", new.task.container.image)],
        };
        lines.extend(changes.iter().map(|line| format!("{}: {line}", new.name)));
    }
    let is_gone = |old: &&ServiceSpec| after.iter().all(|new| new.name != old.name);
    let gone = before.iter().filter(is_gone);
    lines.extend(gone.map(|old| format!("{}: no longer listed", old.name)));
    lines
}

/// Shortens the [changes](service::changes) of a service to the names of its settings, for a
/// history: `web: image, env`.
pub fn summary(service: &str, details: &[String]) -> String {
    let has_new_files = details.iter().any(|line| line.starts_with("files of "));
    let mut settings = Vec::new();
    for line in details {
        let setting = line
            .split_once(": ")
            .map_or(line.as_str(), |(name, _)| name);
        let is_implied = has_new_files && line == "mounts: changed";
        if !is_implied && !settings.contains(&setting) {
            settings.push(setting);
        }
    }
    if settings.is_empty() {
        settings.push("settings");
    }
    format!("{service}: {}", settings.join(", "))
}

/// The newest deployment that matches the running services; `None` if a service was changed since.
pub fn running(view: &View, stack: &Stack) -> Option<u64> {
    let runs = |deployment: &&Arc<Deployment>| {
        let mut services = deployment.spec.services.iter();
        services.all(|requested| {
            find_service(view, deployment, requested)
                .is_some_and(|known| service::matches_spec(view, known, requested))
        })
    };
    let running = view.deployments_of(&stack.id).filter(runs);
    running.map(|deployment| deployment.number).max()
}

/// Returns the deployment that has worked last, if the stack's last release was undone but has
/// left its new image on this service.
pub fn before_kept_image<'a>(view: &'a View, service: &Service) -> Option<&'a Deployment> {
    let failed = records::newest(view, &service.stack_id)?;
    let good = records::last_good(view, &service.stack_id)?;
    let has_image_of = |deployment: &Deployment| {
        deployment.spec.services.iter().any(|requested| {
            requested.name == service.spec.name
                && requested.task.container.image == service.spec.task.container.image
        })
    };

    let is_undone = failed.outcome() == DeploymentOutcome::RolledBack;
    (is_undone && has_image_of(failed) && !has_image_of(good)).then_some(good)
}

/// The service that a deployment names.
pub(super) fn find_service<'a>(
    view: &'a View,
    deployment: &Deployment,
    requested: &ServiceSpec,
) -> Option<&'a Service> {
    let known = view.services().named(&requested.name)?;
    (known.stack_id == deployment.stack_id).then_some(&**known)
}
