//! How far one task has come.

use std::time::Duration;

use model::ReasonKind::{self, Obstacle};
use model::{Reason, RestartCondition, Task, TaskState};
use spec::Timestamp;
use store::View;

use super::{gate_reason, gate_wait};
use crate::gate::clock;
use crate::{data, moves, rollout, stability};

/// A pull that takes longer than this is named.
const SLOW_PULL: Duration = Duration::from_secs(20);

/// Whether a task has run for as long as its service monitors new tasks, or has done its work.
pub fn has_lasted(view: &View, task: &Task, now: Timestamp) -> bool {
    let Some(service) = view.services().get(&task.service_id) else {
        return false;
    };

    match task.status.state() {
        TaskState::Running => {
            let monitor = rollout::monitor_period(&service.spec.update_config());
            stability::time_until_lasted(task, monitor, now).is_zero()
                && !moves::is_unproven(view, task, now)
        }
        TaskState::Complete => {
            let policy = data::spec_of(view, service, task).restart;
            service.spec.is_job() || policy.condition() != RestartCondition::Any
        }
        _ => false,
    }
}

/// What a task waits for, if it does.
pub fn waiting(view: &View, task: &Task, now: Timestamp) -> Option<Reason> {
    let detail = if let Some(wait) = data::wait_of(view, task) {
        wait.reason
    } else if let Some(why) = moves::failure(view, task, now) {
        why.to_owned()
    } else if !task.is_wanted() || task.is_live() {
        return None;
    } else if let Some(start) = task.delayed_until(now) {
        // Rounded up, so that it never shows zero.
        let left = start - now + Duration::from_millis(999);
        format!("starts in {}", clock(left))
    } else if task.status.state() <= TaskState::Pending && data::is_relocated(view, task) {
        return Some(ReasonKind::Progress.with(&task.status.message));
    } else if task.status.state() <= TaskState::Pending {
        task.status.message.clone()
    } else if let Some(pull) = slow_pull(view, task, now) {
        pull
    } else {
        return Some(gate_reason(gate_wait(view, task)?, now));
    };
    (!detail.is_empty()).then(|| Obstacle.with(detail))
}

/// The explanation for a task that has been preparing for long.
pub(super) fn slow_pull(view: &View, task: &Task, now: Timestamp) -> Option<String> {
    if task.status.state() != TaskState::Preparing || now - task.meta.updated_at < SLOW_PULL {
        return None;
    }
    let image = &view
        .revision(&task.service_id, task.revision)?
        .task
        .container
        .image;
    let node = &view.nodes().get(&task.node_id)?.description.hostname;
    Some(format!(
        "{node} is still pulling {}: the image is large, its registry is slow, or another pull has one of its layers",
        image.split('@').next()?
    ))
}
