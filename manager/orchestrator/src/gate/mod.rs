//! Gates: what a service waits for before its tasks start.
//!
//! A gate opens when all dependencies of the service meet their conditions at the same moment, each
//! at its current revision and without a rollout in progress. This is latched: for that revision of
//! the service, the gate stays open, whatever happens to the dependencies. Waits and latches are
//! stored in the service, so that a new leader continues where the old one stopped.

use std::time::Duration;

use model::{DependencyCondition, GateWait, Latch, Service, ServiceMode, Task, TaskState};
use spec::Timestamp;
use store::View;

use crate::service::slots::is_runnable;
use condition::DependencyStatus;

pub(crate) mod condition;
#[cfg(test)]
mod condition_tests;
#[cfg(test)]
mod deadline;
#[cfg(test)]
pub(crate) mod test_cluster;
#[cfg(test)]
mod tests;

pub use condition::{required, runs_to_completion};

/// The default time that a service waits.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_mins(5);
/// How often the time waited is stored.
pub const COUNT_INTERVAL: Duration = Duration::from_secs(5);
/// A longer time between two checks doesn't count as waiting, because there was no leader.
pub const MAX_COUNT_GAP: Duration = Duration::from_secs(10);

/// The state of a service's gate. `latches` and `waiting` are to be stored in the service.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GateStatus {
    /// Whether tasks of the service's newest revision may start.
    pub open: bool,
    /// The gates that have opened.
    pub latches: Vec<Latch>,
    /// The wait, while the gate is closed and a task waits for it.
    pub waiting: Option<GateWait>,
    /// When to check again even if nothing has changed.
    pub next_check: Option<Timestamp>,
}

/// Looks whether the gate of a service is open.
pub fn status(view: &View, service: &Service, now: Timestamp) -> GateStatus {
    let mut latches = kept(service);
    if service.spec.depends_on.is_empty() {
        return GateStatus {
            open: true,
            latches,
            ..GateStatus::default()
        };
    }
    let always = service.spec.gate.always || condition::awaits_rerun(view, service);
    if !always && is_released(view, service) {
        if !is_latched(service) {
            let statuses = dependency_statuses(view, service, now);
            latch(view, service, &mut latches, &statuses, false);
        }
        return GateStatus {
            open: true,
            latches,
            ..GateStatus::default()
        };
    }
    let wait = count(view, service, now);
    let statuses = dependency_statuses(view, service, wait.since);
    if statuses.iter().all(|status| status.opens(wait.expired)) {
        latch(view, service, &mut latches, &statuses, true);
        return GateStatus {
            open: true,
            latches,
            ..GateStatus::default()
        };
    }
    let closed = statuses
        .into_iter()
        .filter(|status| !status.opens(wait.expired));
    let (texts, briefs): (Vec<_>, Vec<_>) =
        closed.map(|status| (status.text, status.brief)).unzip();
    let waiting = is_held(view, service).then(|| GateWait {
        message: texts.join(", "),
        brief: briefs.join(", "),
        ..wait
    });
    let next_check = waiting
        .as_ref()
        .filter(|wait| !wait.expired)
        .map(|wait| wait.deadline.min(wait.counted_at + COUNT_INTERVAL));
    GateStatus {
        open: false,
        latches,
        waiting,
        next_check,
    }
}

/// Dependencies that were fine when the service started and no longer are:
/// `db service_healthy 1/2`.
pub fn degraded(view: &View, service: &Service) -> Vec<String> {
    let latched = service.spec.depends_on.iter().filter(|dependency| {
        dependency.condition() != DependencyCondition::CompletedSuccessfully
            && latch_of(service, &dependency.service).is_some_and(|latch| latch.warning.is_empty())
            && condition::find(view, &dependency.service).is_none_or(|on| !moves(on))
    });
    latched
        .map(|dependency| condition::dependency_status(view, service, dependency, Timestamp::MAX))
        .filter(|status| !status.is_enough)
        .map(|status| status.text)
        .collect()
}

fn moves(on: &Service) -> bool {
    let rollout = on.rollout.as_ref();
    rollout.is_some_and(|rollout| rollout.state().moves())
}

/// Formats a duration like a clock: `00:12`, `1:02:03`.
pub fn clock(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let hours = seconds / 3600;
    let minutes = seconds / 60 % 60;
    let seconds = seconds % 60;
    match hours {
        0 => format!("{minutes:02}:{seconds:02}"),
        _ => format!("{hours}:{minutes:02}:{seconds:02}"),
    }
}

/// The latches that are still needed: for current dependencies, and for revisions to which the
/// service can return.
fn kept(service: &Service) -> Vec<Latch> {
    let rollout = service.rollout.as_ref();
    let revisions = [
        Some(service.revision),
        rollout.map(|rollout| rollout.from),
        rollout.map(|rollout| rollout.to),
    ];
    let matters = |latch: &&Latch| {
        revisions.contains(&Some(latch.revision))
            && service
                .spec
                .depends_on
                .iter()
                .any(|dependency| dependency.service == latch.dependency)
    };
    service.latches.iter().filter(matters).cloned().collect()
}

fn latch_of<'a>(service: &'a Service, dependency: &str) -> Option<&'a Latch> {
    let is_of =
        |latch: &&Latch| latch.revision == service.revision && latch.dependency == dependency;
    service.latches.iter().find(is_of)
}

/// Whether tasks of the service's revision have been started before. Then later ones don't wait.
fn is_released(view: &View, service: &Service) -> bool {
    is_latched(service)
        || view.tasks_of(&service.id).any(|task| {
            task.revision == service.revision && task.desired_state() == TaskState::Running
        })
}

fn is_latched(service: &Service) -> bool {
    let mut depends_on = service.spec.depends_on.iter();
    depends_on.all(|dependency| latch_of(service, &dependency.service).is_some())
}

/// Adds missing latches. Existing ones stay, because they record the dependency's revision at that
/// time.
fn latch(
    view: &View,
    service: &Service,
    latches: &mut Vec<Latch>,
    statuses: &[DependencyStatus],
    warns: bool,
) {
    for status in statuses {
        let is_latched = |latch: &Latch| {
            latch.revision == service.revision && latch.dependency == status.dependency
        };
        if latches.iter().any(is_latched) {
            continue;
        }
        let without = warns && !status.is_met;
        latches.push(Latch {
            dependency: status.dependency.clone(),
            revision: service.revision,
            dependency_revision: status.revision,
            judged_at: view.version(),
            warning: if without {
                format!("started without waiting for {}", status.text)
            } else {
                String::new()
            },
        });
    }
}

fn dependency_statuses(view: &View, service: &Service, since: Timestamp) -> Vec<DependencyStatus> {
    let dependencies = service.spec.depends_on.iter();
    dependencies
        .map(|dependency| condition::dependency_status(view, service, dependency, since))
        .collect()
}

/// Updates the wait. Time without a leader doesn't count, nor does time in which images are pulled
/// or data is recovered.
fn count(view: &View, service: &Service, now: Timestamp) -> GateWait {
    let known = service.waiting.as_ref();
    let Some(known) = known.filter(|wait| wait.revision == service.revision) else {
        let timeout = match service.spec.gate.timeout_ms {
            0 => DEFAULT_TIMEOUT,
            requested => Duration::from_millis(requested),
        };
        return GateWait {
            revision: service.revision,
            since: now,
            deadline: now + timeout,
            counted_at: now,
            ..GateWait::default()
        };
    };
    let mut wait = known.clone();
    if wait.expired {
        return wait;
    }
    let gap = now - wait.counted_at;
    let is_due = gap >= COUNT_INTERVAL || now >= wait.deadline;
    if now.abs_diff(wait.counted_at) > MAX_COUNT_GAP
        || (is_due && condition::needs_time(view, service))
    {
        // This also works backwards: the clock of a new leader may differ, but the remaining time
        // stays the same.
        wait.deadline = now + (wait.deadline - wait.counted_at);
        wait.counted_at = now;
    } else if gap >= COUNT_INTERVAL {
        wait.counted_at = now;
    }
    wait.expired = now >= wait.deadline;
    wait
}

/// Whether a task waits to be started or replaced.
fn is_held(view: &View, service: &Service) -> bool {
    if service.removing {
        return false;
    }
    let mut tasks = view.tasks_of(&service.id).peekable();
    if tasks.peek().is_none() {
        return wants_tasks(service);
    }
    let waits = |task: &Task| {
        is_runnable(task)
            && !task.status.state().is_final()
            && (task.desired_state() < TaskState::Running || task.revision != service.revision)
    };
    let mut current = false;
    for task in tasks {
        current |= task.revision == service.revision;
        if waits(task) {
            return true;
        }
    }
    !current && wants_tasks(service)
}

fn wants_tasks(service: &Service) -> bool {
    match &service.spec.mode {
        Some(ServiceMode::Replicated(mode)) => mode.replicas > 0,
        Some(ServiceMode::ReplicatedJob(mode)) => {
            mode.completions > 0 && !service.spec.is_triggered()
        }
        Some(ServiceMode::GlobalJob(_)) => !service.spec.is_triggered(),
        Some(ServiceMode::Global(_)) => true,
        None => false,
    }
}
