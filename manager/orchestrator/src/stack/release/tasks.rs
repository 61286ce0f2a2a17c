//! Judges the new tasks of a release.

use std::collections::BTreeSet;
use std::time::Duration;

use model::release::{Member, MemberRole};
use model::{
    Deployment, Release, RestartCondition, RolloutState, Service, ServiceMode, SnapshotStage, Task,
    TaskState,
};
use spec::Timestamp;
use store::View;

use super::Observations;
use crate::gate::condition;
use crate::service::slots::{self, Slots};
use crate::service::{monitor_of, releases};
use crate::stability;
use crate::stack::history::find_service;
use crate::status::ServiceStatus;

/// A task that fails before it counts as running is taken to have run for this long.
const ASSUMED_RUN_TIME: Duration = Duration::from_secs(5);

/// Why a release can't go on.
#[derive(Clone, Debug)]
pub(super) struct Fault {
    /// The full name of the service.
    pub(super) service: String,
    /// A sentence for people that names the service.
    pub(super) reason: String,
    pub(super) kind: FaultKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FaultKind {
    /// The service's tasks fail, or can't start.
    Tasks,
    /// Its own trial has failed, and it is returning to its old revision.
    RolledBack,
    /// The service is a site that answers worse than before.
    Answers,
    /// A later command has changed the service.
    Superseded,
}

/// The state of the new tasks of several services.
pub(super) struct NewTasks {
    /// Whether all of them run, or have completed.
    pub(super) are_running: bool,
    /// How long they still have to run before all have lasted.
    pub(super) unproven: Duration,
}

impl NewTasks {
    fn of(services: impl Iterator<Item = Option<Duration>>) -> NewTasks {
        let left: Option<Vec<Duration>> = services.collect();
        NewTasks {
            are_running: left.is_some(),
            unproven: left.into_iter().flatten().max().unwrap_or_default(),
        }
    }
}

/// Returns the state of the chosen members.
pub(super) fn of_members(
    view: &View,
    deployment: &Deployment,
    observed: &Observations<'_>,
    is_chosen: impl Fn(&Member) -> bool,
) -> NewTasks {
    let members = judged_members(view, deployment).filter(|(member, _)| is_chosen(member));
    NewTasks::of(members.map(|(member, service)| match member.role() {
        MemberRole::Beside | MemberRole::InPlace => time_until_lasted(view, service, observed.now),
        _ => time_until_proven(&(observed.status_of)(service)),
    }))
}

/// Returns the state of all services of a release that has no members.
pub(super) fn of_listed_services(
    view: &View,
    deployment: &Deployment,
    observed: &Observations<'_>,
) -> NewTasks {
    let services = listed_services(view, deployment);
    NewTasks::of(services.map(|service| time_until_proven(&(observed.status_of)(service))))
}

fn listed_services<'a>(
    view: &'a View,
    deployment: &'a Deployment,
) -> impl Iterator<Item = &'a Service> {
    let services = deployment.spec.services.iter();
    services
        .filter(|requested| !deployment.spec.untouched.contains(&requested.name))
        .filter_map(|requested| find_service(view, deployment, requested))
}

/// Returns the members whose tasks say something about the release. A service that only gets other
/// labels may have been broken before.
fn judged_members<'a>(
    view: &'a View,
    deployment: &'a Deployment,
) -> impl Iterator<Item = (&'a Member, &'a Service)> {
    let members = deployment
        .release
        .iter()
        .flat_map(|release| &release.members);
    members.filter_map(|member| {
        let service = view.services().named(&member.service)?;
        let is_scaled = member.role() == MemberRole::Adjusted
            && member.before.as_ref()?.mode != service.spec.mode;
        (member.has_new_tasks() || is_scaled).then_some((member, &**service))
    })
}

fn time_until_proven(status: &ServiceStatus) -> Option<Duration> {
    status.converged.then_some(status.unproven)
}

/// Returns how long the new tasks of a service still have to run; `None` while some are missing.
fn time_until_lasted(view: &View, service: &Service, now: Timestamp) -> Option<Duration> {
    let new = new_side(view, service);
    let monitor = monitor_of(view, service);

    let mut working_slots = BTreeSet::new();
    let mut left = Duration::ZERO;
    for task in new.tasks() {
        if condition::is_healthy(view, task) || condition::has_done(view, service, task) {
            working_slots.insert(slots::key(task));
            left = left.max(stability::time_until_lasted(task, monitor, now));
        }
    }
    (working_slots.len() as u64 >= condition::wanted(view, service, &new)).then_some(left)
}

fn new_side<'a>(view: &'a View, service: &Service) -> Slots<'a> {
    let all = Slots::of(view, &service.id);
    all.partition(|task| task.revision == service.revision).0
}

/// Whether all new tasks of a service have their containers.
pub(super) fn is_prepared(view: &View, service: &Service) -> bool {
    let new = new_side(view, service);
    let tasks = new.tasks().iter();
    let prepared = tasks.filter(|task| task.is_wanted() && task.status.state() >= TaskState::Ready);
    prepared.count() as u64 >= condition::wanted(view, service, &new)
}

/// Says which volumes the nodes are still copying for the snapshot of a release, if any.
pub(super) fn awaited_copy(view: &View, release: &Release) -> Option<String> {
    let pending = release
        .members
        .iter()
        .filter_map(|member| view.services().named(&member.service))
        .filter_map(|service| service.release.pending.as_ref())
        .find(|pending| pending.stage() == SnapshotStage::Copying && pending.error.is_none())?;
    let writers = pending.writers.join(", ");
    Some(format!("taking a snapshot of the volumes of {writers}"))
}

/// Returns a reason why the release can't succeed, if there is one.
pub(super) fn first_fault(
    view: &View,
    deployment: &Deployment,
    observed: &Observations<'_>,
) -> Option<Fault> {
    let release = deployment.release.as_ref()?;
    if let Some(fault) = later_command(view, deployment, release) {
        return Some(fault);
    }

    let fault = |service: &Service, kind, why: String| Fault {
        service: service.spec.name.clone(),
        reason: format!("{}: {why}", service.spec.name),
        kind,
    };
    if release.members.is_empty() {
        return listed_services(view, deployment).find_map(|service| {
            let why = failure(&(observed.status_of)(service))?;
            Some(fault(service, FaultKind::Tasks, why))
        });
    }

    judged_members(view, deployment).find_map(|(member, service)| {
        if let Some(why) = own_rollback(member, service) {
            return Some(fault(service, FaultKind::RolledBack, why));
        }
        let of_new_tasks = match member.role() {
            MemberRole::Beside | MemberRole::InPlace => {
                failed_start(service).or_else(|| crash(view, release, service))
            }
            MemberRole::Job => failed_start(service),
            _ => None,
        };
        let why = of_new_tasks.or_else(|| failure(&(observed.status_of)(service)))?;
        Some(fault(service, FaultKind::Tasks, why))
    })
}

/// Finds a command after which the release can't be judged as it was requested. Scaling and new
/// labels don't end a release that has members, because its canaries may wait for days.
fn later_command(view: &View, deployment: &Deployment, release: &Release) -> Option<Fault> {
    let fault = |name: &str, what: &str| Fault {
        service: name.to_owned(),
        reason: format!("{name} was {what} by a later command"),
        kind: FaultKind::Superseded,
    };

    deployment.generations.iter().find_map(|(name, generation)| {
        let member = release.member(name);
        if member.is_none() && !release.members.is_empty() {
            return None;
        }
        let service = view.services().named(name);
        let Some(service) = service.filter(|service| !service.removing) else {
            return Some(fault(name, "removed"));
        };

        let has_no_tasks = service.suspension.is_some()
            || matches!(service.spec.mode, Some(ServiceMode::Replicated(mode)) if mode.replicas == 0);
        let matters = member.is_none_or(|member| {
            service.revision != member.new_revision || (member.has_new_tasks() && has_no_tasks)
        });
        (service.generation != *generation && matters).then(|| fault(name, "changed"))
    })
}

fn own_rollback(member: &Member, service: &Service) -> Option<String> {
    let rollout = service.rollout.as_ref()?;
    let has_returned = service.revision != member.new_revision
        && rollout.state() >= RolloutState::RollingBack
        && !rollout.reason.is_empty();
    has_returned.then(|| rollout.reason.clone())
}

fn failure(status: &ServiceStatus) -> Option<String> {
    let is_cause = |reason: &&model::Reason| reason.kind() != model::ReasonKind::Rollout;
    let reason = status.reasons.iter().find(is_cause);
    (status.failed || status.failing)
        .then(|| reason.map_or("its tasks fail".to_owned(), ToString::to_string))
}

/// Returns why the new tasks of a service can't start, or have not begun to listen in time.
fn failed_start(service: &Service) -> Option<String> {
    if let Some(error) = releases::snapshot_error(service) {
        return Some(error.to_owned());
    }
    if let Some(wait) = service.waiting.as_ref().filter(|wait| wait.expired) {
        return Some(format!("gave up waiting for {}", wait.message));
    }
    let rollout = service.rollout.as_ref()?;
    (!rollout.regression.is_empty()).then(|| rollout.regression.clone())
}

/// Returns how a new task has ended, if one has that should not have.
fn crash(view: &View, release: &Release, service: &Service) -> Option<String> {
    let must_run = service.spec.task.restart.condition() == RestartCondition::Any;
    let counts = |task: &Task| match release.started_at_version {
        Some(version) => task.meta.version > version,
        None => {
            task.meta.version > service.retry_version
                && !may_have_missed_others(view, release, task)
        }
    };

    view.tasks_of(&service.id)
        .filter(|task| task.revision == service.revision && !task.status.was_interrupted())
        .filter(|task| counts(task))
        .find_map(|task| match task.status.state() {
            TaskState::Failed => Some(format!("a new task has {}", slots::failure(task)?)),
            TaskState::Rejected => Some(format!("a new task was {}", slots::failure(task)?)),
            TaskState::Complete if must_run => Some("a new task has exited with code 0".to_owned()),
            _ => None,
        })
}

/// Whether another service was still starting while this task ran. Many programs exit if they
/// can't reach one that they need, and many files don't say which these are.
fn may_have_missed_others(view: &View, release: &Release, task: &Task) -> bool {
    let status = &task.status;
    let began_at = status.running_since.unwrap_or(status.at - ASSUMED_RUN_TIME);
    let was_starting = |other: &Task| {
        other.desired_state() == TaskState::Running
            && other.is_wanted()
            && !other.is_restart
            && (other.status.state() < TaskState::Running
                || other.status.running_since > Some(began_at))
    };

    status.state() != TaskState::Rejected
        && release
            .members
            .iter()
            .filter(|member| member.has_new_tasks())
            .filter_map(|member| view.services().named(&member.service))
            .filter(|other| other.id != task.service_id)
            .any(|other| {
                let mut tasks = view.tasks_of(&other.id);
                tasks.any(|one| one.revision == other.revision && was_starting(one))
            })
}
