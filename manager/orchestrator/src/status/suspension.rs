//! The status of a service that is stopped or paused.

use model::{ReasonKind, Service, SuspensionKind};
use store::View;

use super::ServiceStatus;
use crate::service::suspension::is_reached;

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
