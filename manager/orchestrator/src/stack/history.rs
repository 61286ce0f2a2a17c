//! Which deployments are kept, which one is running, and which one a rollback returns to.

use std::cmp::Reverse;
use std::sync::Arc;

use model::{Deployment, Service, ServiceSpec, Stack};
use store::View;

use crate::service;

/// How many of the newest deployments of a stack are kept.
const KEPT_DEPLOYMENTS: usize = 10;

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

/// Returns the deployment that `stack rollback` restores: the last one before the newest that
/// worked.
pub fn rollback_target<'a>(view: &'a View, stack: &Stack) -> Option<&'a Deployment> {
    view.deployments_of(&stack.id)
        .map(|deployment| &**deployment)
        .filter(|deployment| deployment.number < stack.deployment && deployment.has_worked())
        .max_by_key(|deployment| deployment.number)
}

/// Returns the deployment that a stack depends on to get well again: the [`rollback_target`], for
/// as long as the newest deployment has not worked.
pub fn fallback<'a>(view: &'a View, stack: &Stack) -> Option<&'a Deployment> {
    let newest = super::deploy::newest(view, &stack.id)?;
    rollback_target(view, stack).filter(|_| !newest.has_worked())
}

/// Splits the earlier deployments into those that are kept beside a new one, and those that are
/// forgotten. The last one that worked is kept, however many have failed since.
pub(super) fn retain(mut earlier: Vec<&Deployment>) -> (Vec<&Deployment>, Vec<&Deployment>) {
    earlier.sort_by_key(|deployment| Reverse(deployment.number));
    let last_good = earlier.iter().position(|one| one.has_worked());
    let (mut kept, mut forgotten) = (Vec::new(), Vec::new());
    for (index, deployment) in earlier.into_iter().enumerate() {
        if index + 1 < KEPT_DEPLOYMENTS || Some(index) == last_good {
            kept.push(deployment);
        } else {
            forgotten.push(deployment);
        }
    }
    (kept, forgotten)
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
