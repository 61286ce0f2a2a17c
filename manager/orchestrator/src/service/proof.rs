//! What a release has to prove in a cluster, and how the old version returns if it can't.
//!
//! Workers keep a task from connections until it listens ([`model::readiness`]). The leader runs
//! the [trial], and stores its progress in the rollout. This module limits
//! the wait for a port, and holds the rollout up for the trial.

use std::collections::BTreeMap;
use std::time::Duration;

use model::rollout::RolloutWait;
use model::{Cause, Rollout, RolloutState, Service, Task, TaskState, UpdateOrder};
use store::View;

use super::draft::Draft;
use super::listening::takes_connections;
use super::rollback::unfinished;
use super::rules::Rules;
use super::slots::{SlotTasks, Slots, has_ended, serves};
use crate::moves;
use crate::rollout::RolloutStep;
use crate::rollout::trial::{self, BASELINE_TIMEOUT, LISTEN_ADVICE, SLOW_START_ADVICE};
use crate::sides::Part;

/// An update begins after this time even if no leader has probed its sites.
const BASELINE_DEADLINE: Duration = BASELINE_TIMEOUT.saturating_mul(3);

/// Returns the error margins of the sites by which an update of a service is judged, by their
/// names. These are all sites of its stack, unless nothing connects to the service, or they
/// [can't recover](trial::others_recover) from its update.
pub(crate) fn judging_sites(view: &View, service: &Service) -> BTreeMap<String, u32> {
    let mut tasks = view.tasks_of(&service.id);
    let is_server = tasks.any(|task| takes_connections(service, task) == Some(true));
    if !is_server
        || !trial::is_enforced(&service.spec)
        || Part::of(view, service).is_judged_by_release()
    {
        return BTreeMap::new();
    }

    let mut services = vec![service];
    if !service.stack_id.is_empty() {
        services.extend(view.services_of(&service.stack_id).map(AsRef::as_ref));
    }
    let spec = &service.spec;
    let stops_first = spec.task.container.written_data().is_some()
        || spec.update_config().order() == UpdateOrder::StopFirst;
    let dependencies = services.iter().flat_map(|other| &other.spec.depends_on);
    if stops_first && !trial::others_recover(&spec.name, dependencies) {
        services = vec![service];
    }

    services
        .into_iter()
        .filter(|site| !site.removing && site.suspension.is_none())
        .filter(|site| !Part::of(view, site).is_unrouted())
        .filter_map(|site| Some((site.spec.name.clone(), trial::margin_of(&site.spec)?)))
        .collect()
}

/// Plans again when any task of the goal will have lasted, because old tasks may wait for that.
pub(super) fn recheck_when_lasted(draft: &mut Draft<'_, '_>, rules: &Rules<'_>, slots: &Slots<'_>) {
    let tasks = slots.tasks();
    let has_old_task = tasks
        .iter()
        .any(|task| task.is_wanted() && task.revision != rules.goal);
    if rules.proven || !has_old_task {
        return;
    }

    let of_goal = tasks.iter().filter(|task| task.revision == rules.goal);
    if let Some(at) = of_goal.filter_map(|task| rules.lasts_at(task)).min() {
        draft.recheck_at(at);
    }
}

/// Ends the wait for tasks that have not listened in time. A release fails by that. Any other task
/// counts as running from then on, because there is nothing better to return to.
pub(super) fn limit_waits_for_ports<'a>(draft: &mut Draft<'a, '_>, slots: &Slots<'a>) {
    for &task in slots.tasks() {
        if task.status.cause() != Cause::NotListening
            || task.expected_ports.is_none()
            || !task.is_wanted()
        {
            continue;
        }
        let timeout = time_to_listen(draft.view, &draft.service, task);
        // Each report of a busy task begins the wait anew, unless its service has set a limit.
        let mut due_at = task.meta.updated_at + timeout;
        if draft.service.spec.gate.timeout_ms > 0 {
            due_at -= Duration::from_millis(task.status.busy_for_ms);
        }
        if due_at > draft.now {
            draft.recheck_at(due_at);
            continue;
        }

        let is_release = trial::is_enforced(&draft.service.spec)
            && unfinished(&draft.service).is_some_and(|update| update.to == task.revision);
        match &mut draft.service.rollout {
            Some(rollout) if is_release => {
                let fault = task.status.message.trim_end_matches(" yet");
                rollout.regression = format!(
                    "a new task is {fault} after {timeout:?}; {LISTEN_ADVICE}; {SLOW_START_ADVICE}"
                );
            }
            _ => give_up_on_port(draft, task),
        }
    }
}

/// Returns how long an idle task may take to listen. After a snapshot, it may be migrating. Then it
/// gets more time if stopping it could leave that half done, or if waiting costs no downtime.
fn time_to_listen(view: &View, service: &Service, task: &Task) -> Duration {
    let mut tasks = view.tasks_of(&service.id);
    let is_served = tasks.any(|other| serves(view, other));

    if service.release.taken.is_some() && (task.status.may_have_changed_data || is_served) {
        trial::slow_start_timeout(&service.spec)
    } else {
        trial::start_timeout(&service.spec)
    }
}

/// Lets a task count as running although it doesn't listen, unless it has moved and its predecessor
/// still serves.
fn give_up_on_port<'a>(draft: &mut Draft<'a, '_>, task: &'a Task) {
    let has_moved =
        trial::is_enforced(&draft.service.spec) && moves::predecessor(draft.view, task).is_some();
    if has_moved && task.move_failure.is_none() {
        draft.change(task).move_failure = Some(format!("it is {}", task.status.message));
    }
    if !(has_moved && moves::has_fallback(draft.view, task)) {
        draft.change(task).expected_ports = None;
    }
}

/// Returns the step that an update takes in place of `step`, if its trial has not come so far.
pub(super) fn hold_for_trial(draft: &Draft<'_, '_>, step: &RolloutStep) -> Option<RolloutStep> {
    let service = &draft.service;
    let rollout = unfinished(service)?;
    let is_tried = || {
        let mut tasks = draft.view.tasks_of(&service.id);
        rollout.last_batch_at.is_some()
            && tasks.any(|task| task.revision == rollout.to && serves(draft.view, task))
    };
    let deadline = rollout.started_at + BASELINE_DEADLINE;

    let is_held = match (step, &rollout.trial) {
        (RolloutStep::Start(_), None) => {
            draft.now < deadline && !judging_sites(draft.view, service).is_empty()
        }
        (RolloutStep::Start(_) | RolloutStep::Approve, Some(trial)) => !trial.passed && is_tried(),
        (RolloutStep::Done, Some(trial)) => !trial.confirmed && is_tried(),
        _ => false,
    };
    is_held.then(|| RolloutStep::Wait {
        kind: RolloutWait::Tasks,
        reason: "checking that the sites answer".to_owned(),
        until: rollout.trial.is_none().then_some(deadline),
    })
}

/// What a slot does about a new task that keeps failing while its update is paused.
pub(super) enum FailureResponse {
    /// The old task serves alone, because the new one would get requests before each crash.
    StopNewTask,
    /// The old task was stopped first, so a task of this revision takes the slot again.
    Restore(u64),
}

/// Adds to the message of a paused update that its failed slots have the old version again.
pub(super) fn note_retreat(service: &mut Service) {
    const NOTE: &str = "; since then, the old revision has taken the place of the failed tasks";
    if let Some(rollout) = &mut service.rollout {
        rollout.message = format!("{}{NOTE}", rollout.message.trim_end_matches(NOTE));
    }
}

/// Whether the old version of a paused update is still on its way back.
pub(crate) fn is_retreating(view: &View, service: &Service) -> bool {
    let is_paused = |rollout: &&Rollout| rollout.state() == RolloutState::Paused;
    let Some(rollout) = service.rollout.as_ref().filter(is_paused) else {
        return false;
    };
    let is_returning = |task: &&Task| {
        task.revision == rollout.from
            && task.meta.created_at >= rollout.started_at
            && task.desired_state() == TaskState::Running
            && !task.is_restart
            && (TaskState::Assigned..TaskState::Running).contains(&task.status.state())
    };
    Slots::of(view, &service.id)
        .iter()
        .any(|slot| retreat(view, service, slot).is_some() || slot.iter().any(is_returning))
}

/// Returns how a slot gets its old version back, if it has to.
pub(super) fn retreat(view: &View, service: &Service, slot: &[&Task]) -> Option<FailureResponse> {
    let rollout = service.rollout.as_ref()?;
    if rollout.state() != RolloutState::Paused {
        return None;
    }
    let current = SlotTasks::of(slot);
    let newest = current.newest?;
    let failed = slot.iter().find(|task| rollout.failed.contains(&task.id))?;
    if newest.revision != rollout.to || !(newest.is_restart || has_ended(newest)) {
        return None;
    }

    if current.older.is_some() {
        let had_requests = failed.status.running_since.is_some()
            && takes_connections(service, failed) == Some(true);
        return had_requests.then_some(FailureResponse::StopNewTask);
    }
    // A second attempt that already runs keeps the slot for as long as it does.
    if newest.is_live() {
        return None;
    }
    let was_stopped_for_it = |task: &&Task| {
        task.revision == rollout.from
            && task.status.state() == TaskState::Shutdown
            && task.status.running_since.is_some()
    };
    (slot.iter().any(was_stopped_for_it) && view.revision(&service.id, rollout.from).is_some())
        .then_some(FailureResponse::Restore(rollout.from))
}
