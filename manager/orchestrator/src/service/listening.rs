//! What the sockets of earlier tasks say about a service.

use model::{ExpectedPorts, RolloutState, Service, Task};
use store::View;

/// Whether a task takes connections; `None` if its node has not said where it listens.
pub(crate) fn takes_connections(service: &Service, task: &Task) -> Option<bool> {
    let listening = task.status.listening.as_ref()?;
    Some(listening.takes_connections(&service.spec.endpoint.ports))
}

/// Returns where a new task of a revision has to listen: where the last one of that revision did,
/// or else the last one of the revision that it replaces.
pub(super) fn expected_ports(
    view: &View,
    service: &Service,
    revision: u64,
) -> Option<ExpectedPorts> {
    // The ports of an owner may be those of other services, which wait until it runs.
    if service.spec.is_job() || crate::pod::is_owner(view, service) {
        return None;
    }
    let listening_of = |revision| {
        view.tasks_of(&service.id)
            .filter(|task| task.revision == revision && task.status.running_since.is_some())
            .filter_map(|task| Some((task.meta.created_at, task.status.listening.as_ref()?)))
            .filter(|(_, listening)| !listening.tcp_ports.is_empty())
            .max_by_key(|(created_at, _)| *created_at)
    };
    if let Some((_, listening)) = listening_of(revision) {
        // The same program will listen as before, whatever is published now.
        return Some(ExpectedPorts {
            known: listening.tcp_ports.clone(),
            published: Vec::new(),
        });
    }
    let update = service.rollout.as_ref().filter(|rollout| {
        matches!(
            rollout.state(),
            RolloutState::Updating | RolloutState::Paused
        )
    })?;
    let (_, listening) = listening_of(update.from)?;
    Some(ExpectedPorts::new(listening, &service.spec.endpoint.ports))
}
