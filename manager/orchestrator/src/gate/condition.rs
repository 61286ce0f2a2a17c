//! Whether a dependency meets its condition, at its current revision.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{
    Dependency, DependencyCondition, GateSpec, Health, NodeState, RestartCondition, RolloutState,
    Service, ServiceMode, Task, TaskState,
};
use spec::Timestamp;
use store::View;

use crate::release::is_skipped;
use crate::restart::{self, RestartDecision};
use crate::scheduler;
use crate::service::slots::{self, NodeCondition, SlotTasks, Slots};
use crate::sides::Part;

/// A dependency's observed state.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct DependencyStatus {
    /// The full name of the dependency.
    pub(crate) dependency: String,
    /// Its current revision; 0 when it is not there.
    pub(crate) revision: u64,
    /// Whether the condition is met, and no rollout is in progress.
    pub(crate) is_met: bool,
    /// Whether the condition is met, even if a rollout is in progress.
    pub(crate) is_enough: bool,
    /// Whether it will not come to that by itself.
    pub(crate) has_failed: bool,
    /// Whether dependents start without it if it has failed.
    pub(crate) is_optional: bool,
    /// The status as text for people: `db service_healthy 1/2`.
    pub(crate) text: String,
    /// A shorter text for narrow places: `db healthy 1/2`.
    pub(crate) brief: String,
}

impl DependencyStatus {
    /// Whether it no longer holds up the service. `expired` says whether the wait has timed out.
    pub(super) fn opens(&self, expired: bool) -> bool {
        self.is_met || (self.is_optional && (self.has_failed || expired))
    }
}

/// Checks one dependency of a service. `since` is when the service began to wait.
pub(super) fn dependency_status(
    view: &View,
    service: &Service,
    dependency: &Dependency,
    since: Timestamp,
) -> DependencyStatus {
    let condition = dependency.condition();
    let name = short_name(view, service, &dependency.service);
    let brief = match condition {
        DependencyCondition::Started => "started",
        DependencyCondition::Healthy => "healthy",
        DependencyCondition::CompletedSuccessfully => "completed",
    };
    let unmet = |revision, state: String| DependencyStatus {
        dependency: dependency.service.clone(),
        revision,
        is_met: false,
        is_enough: false,
        has_failed: false,
        is_optional: dependency.optional,
        text: format!("{name} {} {state}", model::notation::word(condition)),
        brief: format!("{name} {brief} {state}"),
    };
    let Some(on) = find(view, &dependency.service) else {
        return DependencyStatus {
            has_failed: true,
            ..unmet(0, "(no such service)".to_owned())
        };
    };
    // The operator has started the service without this one, as with `up --no-deps`. A job that was
    // stopped has not done its work, though.
    let was_suspended = on
        .suspension
        .is_some_and(|suspension| suspension.since <= since);
    if was_suspended && condition != DependencyCondition::CompletedSuccessfully {
        return DependencyStatus {
            is_met: true,
            is_enough: true,
            ..unmet(on.revision, "(stopped)".to_owned())
        };
    }

    let tasks = Slots::of(view, &on.id);
    // A release judges its services together, so dependents don't wait for the end of a rollout.
    let is_released = Part::of(view, on).is_judged_by_release() && on.rollout.is_some();
    let count = match condition {
        DependencyCondition::Started if is_released => listening(view, on, &tasks),
        DependencyCondition::Started => started(view, on, &tasks),
        DependencyCondition::Healthy => healthy(view, on, &tasks),
        DependencyCondition::CompletedSuccessfully => completed(view, on, &tasks),
    };
    let (moving, stands) = if is_released && !is_skipped(on) {
        (None, false)
    } else {
        rollout(on, since)
    };
    let mut text = format!("{}/{}", count.have, count.want);
    if on.is_stopped() {
        text += " (stopped)";
    }
    DependencyStatus {
        is_met: count.is_enough() && moving.is_none(),
        is_enough: count.is_enough(),
        has_failed: stands || (!count.is_enough() && has_failed(view, on, &tasks)),
        ..unmet(
            on.revision,
            match moving {
                Some(moving) => format!("{text} ({moving})"),
                None => text,
            },
        )
    }
}

/// The service with this full name, unless it is being removed.
pub(crate) fn find<'a>(view: &'a View, name: &str) -> Option<&'a Arc<Service>> {
    view.services()
        .named(name)
        .filter(|service| !service.removing)
}

/// The name of another service without the name of their stack.
pub(crate) fn short_name<'a>(view: &View, service: &Service, other: &'a str) -> &'a str {
    view.stacks()
        .get(&service.stack_id)
        .map_or(other, |stack| model::short_name(&stack.name, other))
}

/// Why a task that has failed is not restarted; `None` if it is, or if it hasn't failed.
pub(crate) fn has_given_up(view: &View, service: &Service, task: &Task) -> Option<String> {
    let ended = matches!(
        task.status.state(),
        TaskState::Failed | TaskState::Rejected | TaskState::Complete
    );
    let is_retried = task.revision == service.revision
        && restart::is_retried(task, service.retry_version, Timestamp::MAX);
    if !ended || is_retried || has_done(view, service, task) {
        return None;
    }
    match restart::next(&policy(view, service, task), task, Timestamp::MAX) {
        RestartDecision::Never(reason) => Some(reason),
        RestartDecision::Now | RestartDecision::At(_) => None,
    }
}

/// Whether a task has completed: it exited with 0, and is not restarted.
pub(crate) fn has_done(view: &View, service: &Service, task: &Task) -> bool {
    task.status.state() == TaskState::Complete
        && policy(view, service, task).condition() != RestartCondition::Any
}

/// Whether a service has only done its work when its tasks have ended: it is a job, or another
/// service waits for its completion.
pub fn runs_to_completion(view: &View, service: &Service) -> bool {
    let can_complete = service.spec.task.restart.condition() != RestartCondition::Any;
    let mut dependencies = view
        .services()
        .iter()
        .filter(|other| other.stack_id == service.stack_id && !other.removing)
        .flat_map(|other| &other.spec.depends_on);
    let awaits_it = |dependency: &Dependency| {
        dependency.service == service.spec.name
            && dependency.condition() == DependencyCondition::CompletedSuccessfully
    };

    service.spec.is_job() || (can_complete && dependencies.any(awaits_it))
}

/// Whether a task has begun on data that was not closed in good order, and is not healthy yet.
pub(crate) fn is_recovering(view: &View, task: &Task) -> bool {
    task.is_wanted() && task.status.health() == Health::Recovering && slots::may_live(view, task)
}

/// Whether a task has been seen at work before it listens, as during a migration. Its own service
/// limits that time.
fn is_busy_starting(view: &View, task: &Task) -> bool {
    task.is_wanted()
        && task.status.state() == TaskState::Starting
        && task.status.busy_for_ms > 0
        && task.expected_ports.is_some()
        && slots::may_live(view, task)
}

/// Whether a task is running, is not unhealthy, and isn't about to stop.
pub(crate) fn is_healthy(view: &View, task: &Task) -> bool {
    task.is_wanted()
        && task.draining_since.is_none()
        && task.desired_state() == TaskState::Running
        && task.status.state() == TaskState::Running
        && task.status.health() != Health::Unhealthy
        && slots::may_live(view, task)
}

/// The number of nodes that have a task of a global service, or should have one.
pub(crate) fn nodes_of(view: &View, service: &Service, tasks: &Slots<'_>) -> usize {
    let meant = tasks.tasks().iter().filter(|task| {
        slots::is_runnable(task) && is_of_run(service, task) && is_reachable(view, task)
    });
    let mut nodes: BTreeSet<&str> = meant.map(|task| task.node_id.as_str()).collect();
    if let Some(revision) = view.revision(&service.id, service.revision) {
        let fitting = view.nodes().iter().filter(|node| {
            node.status.state() == NodeState::Ready
                && slots::condition_of(node) == NodeCondition::Active
                && scheduler::fits(view, revision, node).is_ok()
        });
        nodes.extend(fitting.map(|node| node.id.as_str()));
    }
    nodes.len()
}

/// Whether the task's node can be asked.
pub(crate) fn is_reachable(view: &View, task: &Task) -> bool {
    !matches!(
        slots::node_condition(view, &task.node_id),
        NodeCondition::Down | NodeCondition::Gone
    )
}

/// The last failure in a job's current run, in a slot that has not completed since.
pub(crate) fn run_failure(service: &Service, tasks: &Slots<'_>) -> Option<String> {
    tasks.iter().find_map(|slot| {
        let of_run = || slot.iter().rev().filter(|task| is_of_run(service, task));
        let is_done = of_run().any(|task| task.status.state() == TaskState::Complete);
        of_run()
            .find_map(|task| slots::failure(task))
            .filter(|_| !is_done)
    })
}

/// Whether a task belongs to the current run of a job. Always true for other services.
pub(crate) fn is_of_run(service: &Service, task: &Task) -> bool {
    !service.spec.is_job() || task.job_iteration == service.job_iteration
}

/// How many tasks a service wants.
pub(crate) fn wanted(view: &View, service: &Service, tasks: &Slots<'_>) -> u64 {
    match &service.spec.mode {
        _ if is_skipped(service) => 0,
        Some(ServiceMode::Replicated(mode)) => mode.replicas,
        Some(ServiceMode::ReplicatedJob(mode)) => mode.completions,
        Some(ServiceMode::Global(_)) => nodes_of(view, service, tasks) as u64,
        // A job is not complete because no node can run it.
        Some(ServiceMode::GlobalJob(_)) => nodes_of(view, service, tasks).max(1) as u64,
        None => 0,
    }
}

/// The number of completed slots in a job's current run.
pub(crate) fn job_done(service: &Service, tasks: &Slots<'_>) -> u64 {
    let done = tasks.tasks().iter().filter(|task| {
        task.job_iteration == service.job_iteration && task.status.state() == TaskState::Complete
    });
    done.map(|task| slots::key(task))
        .collect::<BTreeSet<_>>()
        .len() as u64
}

/// How many of a dependency's `replicas` must meet a condition. `gate` is that of the dependency.
pub fn required(condition: DependencyCondition, gate: &GateSpec, replicas: u64) -> u64 {
    match (condition, gate.min_healthy) {
        (DependencyCondition::Started, _) => replicas.min(1),
        (DependencyCondition::Healthy, enough @ 1..) => replicas.min(enough),
        _ => replicas,
    }
}

struct Count {
    have: u64,
    want: u64,
}

impl Count {
    fn is_enough(&self) -> bool {
        self.have >= self.want
    }
}

fn started(view: &View, on: &Service, tasks: &Slots<'_>) -> Count {
    let want = required(
        DependencyCondition::Started,
        &on.spec.gate,
        wanted(view, on, tasks),
    );
    // A completed task counts as started, because it may have ended before anybody looked.
    let lives = |task: &&&Task| {
        is_current(on, task)
            && ((task.is_live() && slots::may_live(view, task)) || has_done(view, on, task))
    };
    let have = tasks.tasks().iter().any(|task| lives(&task));
    Count {
        have: u64::from(have),
        want,
    }
}

/// Counts as [`started`] does, but only tasks that can take connections.
fn listening(view: &View, on: &Service, tasks: &Slots<'_>) -> Count {
    let (running, _) = tasks.partition(|task| task.status.state() >= TaskState::Running);
    Count {
        have: started(view, on, &running).have,
        ..started(view, on, tasks)
    }
}

fn healthy(view: &View, on: &Service, tasks: &Slots<'_>) -> Count {
    let want = required(
        DependencyCondition::Healthy,
        &on.spec.gate,
        wanted(view, on, tasks),
    );
    let is_good = |task: &&&Task| {
        is_current(on, task)
            && (is_healthy(view, task) || (on.spec.is_job() && has_done(view, on, task)))
    };
    let good = tasks.tasks().iter().filter(is_good);
    let slots: BTreeSet<_> = good.map(|task| slots::key(task)).collect();
    Count {
        have: slots.len() as u64,
        want,
    }
}

fn completed(view: &View, on: &Service, tasks: &Slots<'_>) -> Count {
    let want = wanted(view, on, tasks);
    if on.spec.is_job() {
        return Count {
            have: job_done(on, tasks),
            want,
        };
    }
    let done = tasks.iter().filter(|slot| {
        SlotTasks::of(slot)
            .newest
            .is_some_and(|task| is_current(on, task) && task.status.state() == TaskState::Complete)
    });
    Count {
        have: done.count() as u64,
        want,
    }
}

/// Whether all tasks that a service wants have ended with 0.
pub(crate) fn is_complete(view: &View, service: &Service) -> bool {
    completed(view, service, &Slots::of(view, &service.id)).is_enough()
}

/// Whether a service is a job that runs again, or depends on one. Its latches don't count then.
pub(super) fn awaits_rerun(view: &View, service: &Service) -> bool {
    let dependencies = service.spec.depends_on.iter();
    service.rerun.is_some()
        || dependencies
            .filter_map(|on| find(view, &on.service))
            .any(|on| on.rerun.is_some())
}

fn is_current(on: &Service, task: &Task) -> bool {
    task.revision == on.revision && is_of_run(on, task)
}

/// What dependents wait for in a rollout, and whether a person must act first.
fn rollout(on: &Service, since: Timestamp) -> (Option<&'static str>, bool) {
    let has_passed_gate = on.latches.iter().any(|latch| latch.revision == on.revision);
    if is_skipped(on) && !on.spec.depends_on.is_empty() && !has_passed_gate {
        return (Some("waits for its dependencies"), false);
    }
    let Some(rollout) = &on.rollout else {
        return (None, false);
    };
    match rollout.state() {
        RolloutState::Completed => (None, false),
        RolloutState::Updating => (Some("updating"), false),
        RolloutState::RollingBack => (Some("its update is rolled back"), false),
        RolloutState::Paused => (Some("its update is paused"), true),
        RolloutState::RollbackPaused => (Some("its rollback is paused"), true),
        RolloutState::RolledBack if rollout.completed_at > Some(since) => {
            (Some("its update was rolled back"), true)
        }
        RolloutState::RolledBack => (None, false),
    }
}

/// Whether a dependency, or one of its own dependencies, is pulling its image, or copying,
/// recovering or migrating its data. A pull may take any time, unless it has failed before.
pub(super) fn needs_time(view: &View, service: &Service) -> bool {
    let dependencies = service.spec.depends_on.iter();
    let mut found = dependencies.filter_map(|dependency| find(view, &dependency.service));
    found.any(|on| {
        let tasks = || view.tasks_of(&on.id).filter(|task| is_current(on, task));
        let prepares =
            tasks().any(|task| task.is_wanted() && task.status.state() == TaskState::Preparing);
        let has_failed = tasks().any(|task| task.status.state() >= TaskState::Failed);
        let recovers = on.rerun.is_some()
            || tasks().any(|task| is_recovering(view, task) || is_busy_starting(view, task));
        (prepares && !has_failed)
            || recovers
            || is_copying_for(view, on)
            || (on.waiting.is_some() && needs_time(view, on))
    })
}

/// Whether nodes are copying volumes for the release of a service.
fn is_copying_for(view: &View, service: &Service) -> bool {
    let Some(pending) = &service.release.pending else {
        return false;
    };
    view.operations()
        .iter()
        .any(|operation| operation.request.snapshot == pending.name && operation.actor().is_some())
}

/// Whether a dependency can't recover by itself: it is stopped, a slot was given up, or it no
/// longer waits for its own dependencies.
fn has_failed(view: &View, on: &Service, tasks: &Slots<'_>) -> bool {
    on.is_stopped()
        || on.waiting.as_ref().is_some_and(|wait| wait.expired)
        || tasks.iter().any(|slot| {
            SlotTasks::of(slot)
                .newest
                .is_some_and(|task| is_current(on, task) && has_given_up(view, on, task).is_some())
        })
}

fn policy(view: &View, service: &Service, task: &Task) -> model::RestartPolicy {
    let policy = view
        .revision(&service.id, task.revision)
        .map_or(service.spec.task.restart, |revision| revision.task.restart);
    if service.spec.is_job() {
        restart::of_job(policy)
    } else {
        policy
    }
}
