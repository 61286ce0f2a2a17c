//! Judges the last phase of a relocation: its tasks start, and then the undone jobs run again.

use std::time::Duration;

use model::volume::SlotRef;
use model::{OperationKind, Task, TaskState, VolumeOperation};
use spec::Timestamp;
use spec::health::RECOVERY_TIME;
use store::View;

use super::obstacle::StepError;
use super::provenance::ahead_of_code;
use crate::gate::condition::find;
use crate::service::slots::{failure, is_runnable, node_name};
use crate::{data, moves, rollout, stability, status};

/// How long tasks may take to stop, and to become healthy.
pub(super) const TASK_TIMEOUT: Duration = Duration::from_mins(15);

/// How long a slot may be without a task on the target.
const PLACEMENT_TIMEOUT: Duration = Duration::from_mins(1);

/// A slot that has failed this often on the target does not work there.
const MAX_ATTEMPTS: usize = 3;

/// Whether the application works on the new files. Fails if it won't.
pub(super) fn is_complete(
    view: &View,
    operation: &VolumeOperation,
    now: Timestamp,
) -> Result<bool, StepError> {
    let mut volumes = operation
        .volume_ids
        .iter()
        .filter_map(|id| view.volumes().get(id));
    if operation.kind() != OperationKind::Move
        && let Some(problem) = volumes.find_map(|volume| ahead_of_code(view, volume))
    {
        return Err(StepError::AheadOfCode { problem });
    }
    // The jobs can't run before the services do.
    if operation.slots.is_empty() {
        return Ok(true);
    }

    let mut is_complete = true;
    for slot in &operation.slots {
        is_complete &= has_started(view, operation, slot, now)?;
    }
    for name in &operation.reruns {
        is_complete &= has_run_again(view, operation, name, now)?;
    }
    Ok(is_complete)
}

fn has_run_again(
    view: &View,
    operation: &VolumeOperation,
    name: &str,
    now: Timestamp,
) -> Result<bool, StepError> {
    let Some(job) = find(view, name).filter(|job| job.rerun.is_some() && !job.is_stopped()) else {
        return Ok(true);
    };

    let status = status::of(view, job, now);
    // The failures of an earlier attempt don't count.
    let is_tried = view.tasks_of(&job.id).any(|task| {
        task.meta.created_at >= operation.phase_since
            && (failure(task).is_some() || task.node_id.is_empty())
    });
    let is_late = now - operation.phase_since > RECOVERY_TIME + TASK_TIMEOUT;
    if status.failed || (status.failing && is_tried) || is_late {
        return Err(StepError::JobFails {
            job: name.to_owned(),
            why: model::reason::sentences(&status.reasons).join("; "),
        });
    }
    Ok(false)
}

fn has_started(
    view: &View,
    operation: &VolumeOperation,
    slot: &SlotRef,
    now: Timestamp,
) -> Result<bool, StepError> {
    let number = slot.number;
    let service = view.services().named(&slot.service);
    let Some(service) = service.filter(|service| {
        !service.removing && !service.is_stopped() && number <= data::slot_count(service)
    }) else {
        return Ok(true);
    };
    let mut tasks: Vec<&Task> = view.tasks_of(&service.id).map(AsRef::as_ref).collect();
    tasks.retain(|task| task.slot == number);
    tasks.sort_by_key(|task| task.meta.created_at);
    let newest = tasks.iter().rfind(|task| is_runnable(task));
    let is_new = |task: &&&Task| {
        task.node_id == operation.to && task.meta.updated_at >= operation.phase_since
    };
    let failures: Vec<String> = tasks
        .iter()
        .filter(is_new)
        .filter_map(|task| failure(task))
        .collect();
    let has_task = newest.is_some_and(|task| task.is_wanted() && !task.node_id.is_empty());
    let timeout = if has_task && operation.kind() != OperationKind::Move {
        RECOVERY_TIME + TASK_TIMEOUT
    } else if has_task {
        TASK_TIMEOUT
    } else {
        PLACEMENT_TIMEOUT
    };
    let monitor = rollout::monitor_period(&service.spec.update_config());
    let shortfall = newest.and_then(|task| moves::failure(view, task, now));
    if let Some(why) = shortfall.filter(|_| operation.kind() == OperationKind::Move) {
        return Err(StepError::SlotDoesNotStart {
            slot: slot.to_string(),
            node: node_name(view, &operation.to),
            why: why.to_owned(),
        });
    }
    if tasks.iter().any(|task| {
        is_runnable(task)
            && task.expected_page.is_none()
            && stability::time_until_proven(task, monitor, now).is_zero()
            && matches!(
                task.status.state(),
                TaskState::Running | TaskState::Complete
            )
    }) {
        Ok(true)
    } else if failures.len() >= MAX_ATTEMPTS || now - operation.phase_since > timeout {
        let why = failures.last().or(newest.map(|task| &task.status.message));
        Err(StepError::SlotDoesNotStart {
            slot: slot.to_string(),
            node: node_name(view, &operation.to),
            why: why.cloned().unwrap_or_default(),
        })
    } else {
        Ok(false)
    }
}
