//! How deployments ended, and which one is running.

use std::sync::Arc;

use model::{Deployment, RolloutState, Service, ServiceSpec, Stack};
use store::View;

use crate::{service, status};

const FAILED: &str = "failed";
const ROLLED_BACK: &str = "rolled back";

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

/// Why a deployment did not succeed, for people: `rolled back: shop_web: 1 of 3 tasks failed`.
/// Empty if it did, or still may.
pub fn trouble(view: &View, deployment: &Deployment, now_ms: i64) -> String {
    let mut outcome = ROLLED_BACK;
    let mut reasons = Vec::new();
    for requested in &deployment.spec.services {
        let Some(known) = find_service(view, deployment, requested) else {
            continue;
        };
        let Some((what, why)) = trouble_of(view, known, requested, now_ms) else {
            continue;
        };
        if what == FAILED {
            outcome = FAILED;
        }
        reasons.push(match why.as_str() {
            "" => requested.name.clone(),
            why => format!("{}: {why}", requested.name),
        });
    }
    match reasons.is_empty() {
        true => String::new(),
        false => format!("{outcome}: {}", reasons.join("; ")),
    }
}

/// The same for a deployment that is about to be replaced, which should be complete by now.
pub(super) fn trouble_at_end(view: &View, deployment: &Deployment, now_ms: i64) -> String {
    let trouble = trouble(view, deployment, now_ms);
    let mut services = deployment.spec.services.iter();
    let is_under_way = services.any(|requested| {
        let known = find_service(view, deployment, requested);
        let rollout = known.and_then(|known| known.rollout.as_ref());
        rollout.is_some_and(|rollout| rollout.state() == RolloutState::Updating)
    });
    match trouble.is_empty() && is_under_way {
        true => "incomplete: replaced during its update".to_owned(),
        false => trouble,
    }
}

fn trouble_of(
    view: &View,
    service: &Service,
    requested: &ServiceSpec,
    now_ms: i64,
) -> Option<(&'static str, String)> {
    let rollout = service.rollout.as_ref();
    let returned = rollout.filter(|rollout| {
        matches!(
            rollout.state(),
            RolloutState::RollingBack | RolloutState::RollbackPaused | RolloutState::RolledBack
        )
    });
    match (returned, service::matches_spec(view, service, requested)) {
        (Some(rollout), false) => Some((ROLLED_BACK, rollout.reason.clone())),
        (None, true) => {
            let status = status::of(view, service, now_ms);
            // If the update completed, later failures don't count.
            let failed = status.failed || (status.failing && rollout.is_none());
            let why = status.reasons.into_iter().next().unwrap_or_default();
            failed.then_some((FAILED, why.to_string()))
        }
        // The service was changed since, or rolled back to this deployment.
        _ => None,
    }
}

/// The service that a deployment names.
fn find_service<'a>(
    view: &'a View,
    deployment: &Deployment,
    requested: &ServiceSpec,
) -> Option<&'a Service> {
    let known = view.services().named(&requested.name)?;
    (known.stack_id == deployment.stack_id).then_some(&**known)
}
