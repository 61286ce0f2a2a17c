//! The status of a service that is stopped or paused.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{ReasonKind, Service, SuspensionKind, Task};
use store::View;

use super::{ServiceStatus, moves};
use crate::service::suspension::is_reached;

/// Returns the stopped service because of which this one doesn't run: it shares a namespace or
/// volumes with it, directly or through others.
pub fn stopped_owner<'a>(view: &'a View, service: &'a Service) -> Option<&'a Service> {
    let mut seen = BTreeSet::new();
    let mut open = vec![service];

    while let Some(sharer) = open.pop() {
        // A task that is bound has its owners, for instance the volumes of one that has finished.
        let is_active =
            |task: &Arc<Task>| task.is_live() || (task.is_wanted() && !task.owners.is_empty());
        if view.tasks_of(&sharer.id).any(is_active) {
            continue;
        }

        let names = sharer.spec.task.owners().filter(|name| seen.insert(*name));
        for owner in names.filter_map(|name| view.services().named(name)) {
            if owner.is_stopped() {
                return Some(owner);
            }
            open.push(owner);
        }
    }
    None
}

/// Says that a service has stopped with its owner. An update or a job that waits for the owner
/// is still held up by it, and is left as it is.
pub(super) fn explain_with_owner(view: &View, service: &Service, status: &mut ServiceStatus) {
    if status.converged || service.removing || service.spec.is_job() || moves(service) {
        return;
    }

    if let Some(owner) = stopped_owner(view, service) {
        let text = format!("stopped with {}", owner.spec.name);
        *status = ServiceStatus {
            converged: true,
            reasons: vec![ReasonKind::Progress.with(text)],
            ..ServiceStatus::default()
        };
    }
}

/// Replaces what the tasks of a suspended service show: it has converged when they have stopped or
/// frozen, whatever was wrong before.
pub(super) fn explain(view: &View, service: &Service, status: &mut ServiceStatus) {
    let Some(kind) = service.suspended().filter(|_| !service.removing) else {
        return;
    };
    let converged = is_reached(view, service);
    // Its containers may fail to be created, and the deployment has to say why.
    if kind == SuspensionKind::Created && !converged {
        status.converged = false;
        return;
    }

    let text = match kind {
        _ if converged => kind.to_string(),
        SuspensionKind::Paused => "pausing".to_owned(),
        _ => "stopping".to_owned(),
    };
    let is_paused = kind == SuspensionKind::Paused;
    *status = ServiceStatus {
        running: status.running,
        wanted: if is_paused { status.wanted } else { 0 },
        completed: if is_paused { status.completed } else { 0 },
        current: status.current,
        stopping: status.stopping,
        images: std::mem::take(&mut status.images),
        converged,
        reasons: vec![ReasonKind::Progress.with(text)],
        ..ServiceStatus::default()
    };
}
