//! How far a service has come, for people.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::ReasonKind::{self, Obstacle};
use model::{Cause, Health, Reason, Rollout, RolloutState, Service, ServiceMode, Task, TaskState};
use spec::Timestamp;
use store::View;

use crate::gate::condition;
use crate::gate::{self, clock};
use crate::service::extension::is_in_background;
use crate::service::slots::{self, SlotTasks, Slots, failure};
use crate::service::{remaining_slots, rerun, runs};
use crate::sides::Part;
use crate::{data, restart, rollout, stability};

mod release;
mod suspension;
mod task;
#[cfg(test)]
mod tests;

pub use suspension::stopped_owner;
use task::slow_pull;
pub use task::{has_lasted, waiting};

/// How far a service has come.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServiceStatus {
    /// The number of slots with a running task, of any revision.
    pub running: u64,
    /// The number of tasks that should run, or of a job, that should complete.
    pub wanted: u64,
    /// Tasks that have ended as they were meant to.
    pub completed: u64,
    /// The number of running tasks that have the newest revision.
    pub current: u64,
    /// The number of tasks that are no longer wanted, and may still be answering requests.
    pub stopping: u64,
    /// The images that running tasks were made from.
    pub images: Vec<String>,
    /// Whether everything is as it is wanted.
    pub converged: bool,
    /// How long running tasks still have to run before they are proven.
    pub unproven: Duration,
    /// Whether it will not come to that by itself.
    pub failed: bool,
    /// Whether its tasks fail repeatedly, or find no node. They are still retried.
    pub failing: bool,
    /// Whether the last run of a scheduled job has failed or is late. It is converged all the same.
    pub run_failed: bool,
    /// The states of its tasks, while the service has not converged: `1 preparing, 2 starting`.
    pub progress: String,
    /// Why it has not converged. If it has, what is still worth knowing.
    pub reasons: Vec<Reason>,
}

/// How far a service has come.
pub fn of(view: &View, service: &Service, now: Timestamp) -> ServiceStatus {
    let part = Part::of(view, service);
    let (_, tasks) = Slots::of(view, &service.id).partition(|task| part.is_probe_task(task));
    // Problems of tasks that are being removed don't matter.
    let remaining_slots = match &service.spec.mode {
        Some(ServiceMode::Replicated(mode)) => {
            remaining_slots(view, service, &tasks, mode.replicas)
        }
        _ => tasks.clone(),
    };

    let is_job = condition::runs_to_completion(view, service);
    let newest_tasks = newest(view, service, &tasks);
    let serving = serving(view, service, &tasks);
    let is_current = |task: &&&Task| task.revision == service.revision;
    let completed = if service.spec.is_job() {
        condition::job_done(service, &tasks)
    } else {
        let done = newest_tasks.iter().filter(is_current);
        done.filter(|task| condition::has_done(view, service, task))
            .count() as u64
    };

    let monitor = rollout::monitor_period(&part.update_config(service.spec.update_config()));
    let unproven = serving
        .iter()
        .map(|task| stability::time_until_proven(task, monitor, now));
    let mut status = ServiceStatus {
        running: serving.len() as u64,
        wanted: condition::wanted(view, service, &tasks),
        completed,
        current: serving.iter().filter(is_current).count() as u64,
        images: images(view, &serving),
        unproven: if is_job {
            Duration::ZERO
        } else {
            unproven.max().unwrap_or(Duration::ZERO)
        },
        failing: is_failing(view, service, &remaining_slots, is_job, monitor, now),
        ..ServiceStatus::default()
    };

    let is_left = |task: &&&Task| !moves(service) || task.revision == service.revision;
    let newest = remaining_slots
        .iter()
        .filter_map(|slot| SlotTasks::of(slot).newest);
    // Tasks of unreachable nodes don't count for a global service.
    let known: Vec<&Task> = newest
        .filter(|task| task.slot != 0 || condition::is_reachable(view, task))
        .filter(|task| condition::is_of_run(service, task))
        .collect();
    let given_up: Vec<String> = known
        .iter()
        // A rollout puts others in their place.
        .filter(is_left)
        .filter_map(|task| condition::has_given_up(view, service, task))
        .collect();

    let meant = newest_tasks.iter().filter(|task| task.is_wanted()).count() as u64;
    status.failed = has_stopped(service) || (!service.spec.is_triggered() && !given_up.is_empty());
    let data_waits = data_waits(view, service, &remaining_slots, &status);
    status.failing |= !data_waits.is_empty();
    let unreachable = unreachable(view, service, &serving);

    status.converged = !service.removing
        && unreachable.is_empty()
        && !status.failed
        && data_waits.is_empty()
        && !newest_tasks
            .iter()
            .any(|task| task.is_wanted() && data::is_displaced(view, service, task))
        && !moves(service)
        && service.error.is_empty()
        && match is_job {
            // A scheduled job is fine while it waits for its next run.
            true if service.spec.is_triggered() => true,
            true => completed >= status.wanted,
            false => {
                let healthy = newest_tasks
                    .iter()
                    .filter(|task| condition::is_healthy(view, task));
                let healthy = healthy.filter(is_current).count() as u64;
                healthy + completed == status.wanted && meant + completed == status.wanted
            }
        };

    status.stopping = stopping(view, service, status.converged);
    status.reasons = reasons(view, service, &remaining_slots, &status, now);
    let obstacles = |lines: Vec<String>| lines.into_iter().map(|line| Obstacle.with(line));
    status.reasons.splice(0..0, obstacles(data_waits));
    status.reasons.extend(obstacles(unreachable));
    // A scheduled job will run again.
    let given_up = given_up
        .into_iter()
        .filter(|_| !service.spec.is_triggered());
    for reason in given_up.collect::<BTreeSet<_>>() {
        status.reasons.push(ReasonKind::GivenUp.with(reason));
    }

    if service.spec.is_triggered()
        && completed < status.wanted
        && let Some(why) = runs::problem(service, &tasks, now)
    {
        status.run_failed = true;
        status.reasons.retain(|reason| reason.detail != why);
        status.reasons.insert(0, ReasonKind::LastRun.with(why));
    }
    release::explain(view, service, &mut status);
    suspension::explain_with_owner(view, service, &mut status);
    suspension::explain(view, service, &mut status);

    if !status.converged {
        let wanted = if service.removing { 0 } else { status.wanted };
        status.progress = progress(&newest_tasks, wanted);
        if status.reasons.is_empty() {
            status
                .reasons
                .push(ReasonKind::Progress.with(&status.progress));
        }
    }
    status
}

/// Counts the tasks that are on their way out. Once a service has converged, that includes every
/// task of another revision. Tasks in the background, or on a node that is down, don't count.
fn stopping(view: &View, service: &Service, is_converged: bool) -> u64 {
    let is_outdated =
        |task: &Task| is_converged && !service.spec.is_job() && task.revision != service.revision;
    let part = Part::of(view, service);
    view.tasks_of(&service.id)
        .filter(|task| task.is_live() && slots::may_live(view, task))
        .filter(|task| !is_in_background(view, task) && !part.is_probe_task(task))
        .filter(|task| task.draining_since.is_some() || !task.is_wanted() || is_outdated(task))
        .count() as u64
}

/// The tasks that get no traffic because their node has stopped answering, one line for each.
fn unreachable(view: &View, service: &Service, serving: &[&Task]) -> Vec<String> {
    let line = |task: &&Task| {
        let node = view.nodes().get(&task.node_id)?;
        node.status.unreachable.then(|| {
            let task = task.name(&service.spec.name);
            let node = &node.description.hostname;
            format!("{task} gets no traffic, because {node} doesn't answer")
        })
    };
    serving.iter().filter_map(line).collect()
}

/// The slots that wait for the node that has their data, one line for each. A slot that is only
/// kept from leaving a drained node still does its work, and is a problem of that node.
fn data_waits(
    view: &View,
    service: &Service,
    tasks: &Slots<'_>,
    status: &ServiceStatus,
) -> Vec<String> {
    if service.removing {
        return Vec::new();
    }

    let waits = |slot: &[&Task]| {
        let current = SlotTasks::of(slot);
        // A rollout is about to replace a task of another revision that has no node.
        let is_superseded = |task: &Task| {
            moves(service) && task.revision != service.revision && task.node_id.is_empty()
        };
        let task = current.newest.filter(|task| !is_superseded(task))?;
        let works = |older: &Task| older.revision == task.revision && runs(view, older);
        let wait = data::wait_of(view, task).filter(|_| !current.older.is_some_and(works))?;
        Some(format!(
            "{} is waiting: {wait}",
            task.name(&service.spec.name)
        ))
    };

    let is_due = service.spec.is_triggered() || status.completed < status.wanted;
    let of_job = is_due
        .then(|| data::global_job_wait(view, service))
        .flatten();
    let of_service = data::global_restore_wait(view, service).or(of_job);
    tasks.iter().filter_map(waits).chain(of_service).collect()
}

/// The wait of the gate that holds a task back, if there is one.
pub fn gate_wait<'a>(view: &'a View, task: &Task) -> Option<&'a model::GateWait> {
    view.services()
        .get(&task.service_id)
        .filter(|service| service.revision == task.revision || service.spec.gate.always)
        .filter(|_| task.desired_state() < TaskState::Running)
        .and_then(|service| service.waiting.as_ref())
}

/// The newest task of each slot that should run, including ended ones without a successor. For a
/// job, only tasks of the current run count, and for a global service, only those of reachable
/// nodes.
fn newest<'a>(view: &View, service: &Service, tasks: &Slots<'a>) -> Vec<&'a Task> {
    let newest_tasks = tasks.iter().filter_map(|slot| {
        let current = SlotTasks::of(slot);
        // While a task is being replaced, the old one is the one that runs.
        match (current.newest, current.older) {
            (Some(newest), Some(older)) if !newest.is_live() && older.is_live() => Some(older),
            (newest, _) => newest,
        }
    });
    newest_tasks
        .filter(|task| {
            let is_asked = task.slot != 0 || condition::is_reachable(view, task);
            is_asked && condition::is_of_run(service, task)
        })
        .collect()
}

/// The running task of each slot; the newest if there are two.
fn serving<'a>(view: &View, service: &Service, tasks: &Slots<'a>) -> Vec<&'a Task> {
    let slots = tasks.iter();
    let running = slots.filter_map(|slot| {
        let current = SlotTasks::of(slot);
        let mut meant = current.tasks();
        meant.find(|task| runs(view, task) && condition::is_of_run(service, task))
    });
    running.collect()
}

/// The images of these tasks, without duplicates.
fn images(view: &View, tasks: &[&Task]) -> Vec<String> {
    let revisions: BTreeSet<(&str, u64)> = tasks
        .iter()
        .map(|task| (task.service_id.as_str(), task.revision))
        .collect();
    let known = revisions
        .into_iter()
        .filter_map(|(service, number)| view.revision(service, number));
    let mut images = Vec::new();
    for revision in known {
        let image = &revision.task.container.image;
        if !images.contains(image) {
            images.push(image.clone());
        }
    }
    images
}

/// Whether a slot keeps failing. During a rollout, the rollout counts failures itself.
fn is_failing(
    view: &View,
    service: &Service,
    tasks: &Slots<'_>,
    is_job: bool,
    monitor: Duration,
    now: Timestamp,
) -> bool {
    let keeps_failing = |slot: &[&Task]| {
        let Some(newest) = SlotTasks::of(slot).newest else {
            return false;
        };
        let is_tried = newest.status.state() > TaskState::Pending;
        if restart::is_retried(newest, service.retry_version, now)
            || condition::has_done(view, service, newest)
            || (is_tried && moves(service))
            || (!is_tried && data::is_relocated(view, newest))
            || (!is_tried && data::awaits_restore(view, service, newest))
            || (!is_tried && has_just_moved(view, service, newest.slot, now))
        {
            return false;
        }

        let is_current = |task: &&&Task| {
            task.revision == service.revision && condition::is_of_run(service, task)
        };
        let current: Vec<&Task> = slot.iter().filter(is_current).copied().collect();
        if is_job {
            stability::job_keeps_failing(&current, monitor, now)
        } else {
            stability::keeps_failing(&current, monitor, monitor, now)
        }
    };

    !service.spec.is_triggered() && !service.removing && tasks.iter().any(keeps_failing)
}

/// Whether the claims of a slot have just changed, as they do when it gets another node. Its task
/// then has the full time to be placed again, however long it has waited for the old node.
fn has_just_moved(view: &View, service: &Service, slot: u64, now: Timestamp) -> bool {
    view.claims_of(&service.spec.name)
        .filter(|claim| claim.slot == slot)
        .any(|claim| now < claim.meta.updated_at + stability::PLACEMENT_TIMEOUT)
}

fn runs(view: &View, task: &Task) -> bool {
    task.status.state() == TaskState::Running
        && task.draining_since.is_none()
        && slots::may_live(view, task)
}

fn moves(service: &Service) -> bool {
    service
        .rollout
        .as_ref()
        .is_some_and(|rollout| rollout.state().moves())
}

/// Whether a rollout or a gate can only continue if a person acts.
fn has_stopped(service: &Service) -> bool {
    let stopped = service.rollout.as_ref().is_some_and(|rollout| {
        matches!(
            rollout.state(),
            RolloutState::Paused | RolloutState::RollbackPaused
        ) || (rollout.state() == RolloutState::RolledBack && !was_asked_for(rollout))
    });
    // During an update, the failure action decides what happens when the gate times out.
    stopped || (service.waiting.as_ref().is_some_and(|wait| wait.expired) && !moves(service))
}

/// Whether a person requested the rollback, so that it is not a failure.
fn was_asked_for(rollout: &Rollout) -> bool {
    rollout.reason.is_empty()
}

fn reasons(
    view: &View,
    service: &Service,
    tasks: &Slots<'_>,
    status: &ServiceStatus,
    now: Timestamp,
) -> Vec<Reason> {
    let mut newest_tasks = newest(view, service, tasks);
    // A successor that can't start matters too, although the task before it still runs.
    let successors = tasks
        .iter()
        .map(SlotTasks::of)
        .filter(|slot| slot.older.is_some_and(Task::is_live))
        .filter_map(|slot| slot.newest);
    newest_tasks.extend(successors.filter(|task| !task.is_live() && !status.converged));

    let mut reasons = Vec::new();
    if let Some(owner) = rerun::awaited_owner(view, service, now) {
        reasons.push(ReasonKind::Gate.with(format!("{owner}, whose data has gone back")));
    }
    if !service.error.is_empty() {
        reasons.push(Obstacle.with(&service.error));
    }

    if let Some(rollout) = &service.rollout
        && rollout.state() != RolloutState::Completed
        && !(rollout.state() == RolloutState::RolledBack && was_asked_for(rollout))
    {
        let what = progress_of(rollout.state());
        let kind = if rollout.goes_well() {
            ReasonKind::Rollout
        } else {
            Obstacle
        };
        reasons.push(match rollout.message.as_str() {
            "" => kind.with(what),
            // That message begins with these words itself.
            message if rollout.state() == RolloutState::RolledBack => kind.with(message),
            message => kind.with(format!("{what}: {message}")),
        });
    }

    if !service.holdup.is_empty()
        && !reasons
            .iter()
            .any(|reason| reason.detail.contains(&service.holdup))
    {
        reasons.push(Obstacle.with(&service.holdup));
    }
    if let Some(wait) = &service.waiting {
        reasons.push(gate_reason(wait, now));
    }

    let mut messages: BTreeMap<String, u64> = BTreeMap::new();
    for task in &newest_tasks {
        let what = what_is_wrong(task).or_else(|| slow_pull(view, task, now));
        if let Some(what) = what.filter(|_| data::wait_of(view, task).is_none()) {
            *messages.entry(what).or_default() += 1;
        }
    }
    // Earlier failures are shown until the slot has recovered.
    if !status.converged {
        for task in before(tasks, &newest_tasks) {
            if let Some(what) = failure(task) {
                *messages.entry(what).or_default() += 1;
            }
        }
    }
    reasons.extend(messages.into_iter().map(|(what, tasks)| Reason {
        tasks,
        ..Obstacle.with(what)
    }));

    let current = service
        .latches
        .iter()
        .filter(|latch| latch.revision == service.revision && !latch.warning.is_empty());
    reasons.extend(current.map(|latch| Obstacle.with(&latch.warning)));
    reasons.extend(
        gate::degraded(view, service)
            .into_iter()
            .map(|text| ReasonKind::Degraded.with(text)),
    );
    reasons
}

/// The state of a rollout in words: `update paused`.
pub fn progress_of(state: RolloutState) -> &'static str {
    match state {
        RolloutState::Updating => "updating",
        RolloutState::Paused => "update paused",
        RolloutState::Completed => "updated",
        RolloutState::RollingBack => "rolling back",
        RolloutState::RollbackPaused => "rollback paused",
        RolloutState::RolledBack => "rolled back",
    }
}

/// What a task waits for, or what is wrong with it.
fn what_is_wrong(task: &Task) -> Option<String> {
    let status = &task.status;
    match status.state() {
        TaskState::New | TaskState::Pending if !status.message.is_empty() => {
            Some(status.message.clone())
        }
        TaskState::Starting | TaskState::Running if status.health() == Health::Unhealthy => {
            Some(match status.error.as_str() {
                "" => "unhealthy".to_owned(),
                error => error.to_owned(),
            })
        }
        TaskState::Starting
            if matches!(status.cause(), Cause::HealthCheck | Cause::NotListening) =>
        {
            Some(status.message.clone())
        }
        TaskState::Failed | TaskState::Rejected | TaskState::Orphaned => failure(task),
        _ => None,
    }
}

/// The previous task of each slot whose current task is not running yet.
fn before<'a>(tasks: &Slots<'a>, newest_tasks: &[&Task]) -> Vec<&'a Task> {
    let mut found = Vec::new();
    for slot in tasks.iter() {
        let is_newest = |task: &&Task| newest_tasks.iter().any(|newest| newest.id == task.id);
        if let Some(at) = slot.iter().position(is_newest)
            && slot[at].status.state() < TaskState::Running
        {
            found.extend(slot[..at].last().copied());
        }
    }
    found
}

fn gate_reason(wait: &model::GateWait, now: Timestamp) -> Reason {
    let message = &wait.message;
    if wait.expired {
        let waited = clock(wait.deadline - wait.since);
        return Obstacle.with(format!("gave up waiting after {waited}: {message}"));
    }
    let waited = clock(now - wait.since);
    let left = clock(wait.deadline - now);
    ReasonKind::Gate.with(format!("{message}, {waited}, deadline {left}"))
}

/// The states of tasks that are not done yet: `1 preparing, 2 starting, 1 draining`.
fn progress(newest_tasks: &[&Task], wanted: u64) -> String {
    let mut states: BTreeMap<TaskState, usize> = BTreeMap::new();
    let mut draining = 0;
    for task in newest_tasks {
        match task.draining_since {
            None => *states.entry(task.status.state()).or_default() += 1,
            Some(_) => draining += 1,
        }
    }

    let missing = wanted.saturating_sub(newest_tasks.len() as u64);
    let mut words: Vec<String> = states
        .into_iter()
        .map(|(state, count)| format!("{count} {state}"))
        .collect();
    if draining > 0 {
        words.push(format!("{draining} draining"));
    }
    if missing > 0 {
        words.push(format!("{missing} to be created"));
    }
    words.join(", ")
}
