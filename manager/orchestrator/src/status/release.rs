//! The part of a service's status that is about the data of its release.

use model::ReasonKind::{Obstacle, Progress};
use model::{RolloutState, Service, SnapshotStage};
use store::View;

use super::ServiceStatus;
use crate::service::releases::snapshot_error;
use crate::stack::{is_replacing_volumes, rollback_command};

pub(super) fn explain(view: &View, service: &Service, status: &mut ServiceStatus) {
    let release = &service.release;
    if is_replacing_volumes(view, &service.stack_id) {
        status.converged = false;
        status.reasons = vec![Progress.with("stopped while the data goes back")];
    } else if let Some(error) = snapshot_error(service) {
        status.converged = false;
        status.failed = true;
        status.reasons.insert(0, Obstacle.with(error));
    } else if let Some(pending) = &release.pending {
        if pending.stage() != SnapshotStage::Waiting {
            let writers = pending.writers.join(", ");
            let text = format!("waiting for a snapshot of the volumes of {writers}");
            status.reasons.push(Progress.with(text));
        }
    } else if let Some(snapshot) = &release.taken
        && has_failed_to_return(service, status)
    {
        let command = way_back(view, service, snapshot);
        status.reasons.push(Obstacle.with(format!(
            "if the old version can't read the data that the update has left, use `{command}`"
        )));
    }
}

fn has_failed_to_return(service: &Service, status: &ServiceStatus) -> bool {
    match service.rollout.as_ref().map(model::Rollout::state) {
        Some(RolloutState::RollbackPaused) => true,
        Some(RolloutState::RolledBack | RolloutState::Paused) => status.running < status.wanted,
        _ => false,
    }
}

/// Returns the command that brings back the data from before a service's last update.
fn way_back(view: &View, service: &Service, snapshot: &str) -> String {
    let target = view
        .deployments_of(&service.stack_id)
        .filter(|deployment| deployment.has_worked() && !deployment.snapshots.is_empty())
        .max_by_key(|deployment| deployment.number);
    match target {
        Some(target) => format!("{} --with-data", rollback_command(target)),
        None => format!("minictl volume restore VOLUME {snapshot}"),
    }
}
