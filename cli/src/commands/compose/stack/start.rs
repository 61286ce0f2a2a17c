//! `minictl compose start` for a stack.

use std::collections::BTreeSet;
use std::time::Duration;

use api::v1::ServiceView;
use api::v1::operate_services_request::Verb;
use model::{ReasonKind, Service, SuspensionKind, Task, TaskState};

use super::deployed::Stack;
use super::operation::{Observed, services_of, tell};
use crate::arguments::compose::lifecycle::StartArgs;
use crate::commands::compose::source::ProjectSource;
use crate::commands::compose::up::time_limit;
use crate::failure::{Failure, Outcome};

/// What a start waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Until {
    /// Each container has been started, even if it has exited since.
    Started,
    /// Each container is ready for requests, or has finished.
    Ready,
}

pub(super) fn start(args: StartArgs, stack: &Stack, source: &ProjectSource) -> Outcome {
    let StartArgs {
        wait,
        wait_timeout,
        services: names,
    } = args;
    let mut services = stack.selected(&source.selection(&names)?)?;
    services.retain(|service| !is_removed(service));
    if services.is_empty() {
        return Err(Failure::new(
            "there is no container to start; run `minictl up -d`",
        ));
    }

    let is_manual = |job: &&&Service| job.spec.is_triggered() && job.spec.schedules().is_empty();
    if !names.is_empty()
        && let Some(job) = services.iter().find(is_manual)
    {
        let name = stack.short_name(&job.spec.name);
        return Err(Failure::new(format!(
            "job {name} has no schedule to start; `minictl compose run {name}` runs it"
        )));
    }

    let services = with_needed(stack, services)?;
    let until = if wait { Until::Ready } else { Until::Started };
    start_all(stack, &services, until, time_limit(wait_timeout))?;
    Ok(0)
}

/// Starts the stopped services that these depend on, and waits until they are ready.
pub(super) fn start_dependencies(stack: &Stack, services: &[&Service]) -> Result<(), Failure> {
    let mut needed = with_needed(stack, services.to_vec())?;
    needed.retain(|other| other.is_stopped() && services.iter().all(|one| one.id != other.id));
    start_all(stack, &needed, Until::Ready, None)
}

/// Fails if one of the services needs another one that has failed for good, such as its hook. Its
/// new tasks would wait for that until their deadline.
pub(super) fn check_dependencies(stack: &Stack, services: &[&Service]) -> Result<(), Failure> {
    let others = stack.view.iter().flat_map(services_of);
    for (status, other) in others.filter(|(_, other)| services.iter().all(|one| one.id != other.id))
    {
        let mut reasons = status.reasons.iter();
        if let Some(reason) = reasons.find(|reason| reason.kind() == ReasonKind::GivenUp)
            && let Some(service) = services.iter().find(|service| requires(service, other))
        {
            return Err(Failure::new(format!(
                "service {} needs {}: {}; fix that, and run `minictl up -d`",
                service.spec.name, other.spec.name, reason.detail
            )));
        }
    }
    Ok(())
}

/// Adds the services that these depend on. Fails if a required one has no containers.
fn with_needed<'a>(
    stack: &'a Stack,
    services: Vec<&'a Service>,
) -> Result<Vec<&'a Service>, Failure> {
    let (removed, services): (Vec<&Service>, Vec<&Service>) = stack
        .with_dependencies(services)
        .into_iter()
        .partition(|service| is_removed(service));

    for service in &services {
        if let Some(missing) = removed.iter().find(|other| requires(service, other)) {
            let name = stack.short_name(&missing.spec.name);
            return Err(Failure::new(format!(
                "service {} needs {name}, which has no container; run `minictl up -d {name}`",
                service.spec.name
            )));
        }
    }
    Ok(services)
}

/// Starts services. Each waits at its gate for those that it depends on.
pub(super) fn start_all(
    stack: &Stack,
    services: &[&Service],
    until: Until,
    limit: Option<Duration>,
) -> Result<(), Failure> {
    if services.is_empty() {
        return Ok(());
    }
    let version = stack.operate(services, Verb::Start, None)?.version;

    stack.wait_until(services, limit, |observed| {
        let service = observed.service;
        let name = &service.spec.name;
        let has_started = has_started(observed, version, until).map_err(|reason| {
            format!("service {name} has not started: {reason}; see `minictl why {name}`")
        })?;
        if has_started && let Some(text) = result(observed, version) {
            tell(service, text);
        }
        Ok(has_started)
    })
}

/// Returns what a start with this `version` has done to a service; `None` for a job that it has
/// not run.
fn result(observed: &Observed<'_>, version: u64) -> Option<&'static str> {
    let spec = &observed.service.spec;
    let has_new_run = |(task, _): &(&Task, _)| task.has_run() && is_new(task, version);

    if !spec.schedules().is_empty() {
        Some("Scheduled")
    } else if !spec.is_job() || observed.tasks.iter().any(has_new_run) {
        Some("Started")
    } else {
        None
    }
}

/// Whether a task has begun or changed since the start with this `version`.
fn is_new(task: &Task, version: u64) -> bool {
    task.meta.version >= version && !task.keeps_container
}

/// Whether a service has come far enough since the start was stored with this `version`. The error
/// says why it won't.
fn has_started(observed: &Observed<'_>, version: u64, until: Until) -> Result<bool, String> {
    let Observed {
        stack,
        status,
        service,
        tasks,
    } = observed;
    if let Some(kind) = service.suspended() {
        return Err(format!("it is {kind}"));
    }

    let failed = tasks.iter().find(|(task, _)| {
        let has_failed = matches!(task.status.state(), TaskState::Failed | TaskState::Rejected);
        is_new(task, version) && has_failed && (until == Until::Ready || !task.has_run())
    });
    if let Some((task, _)) = failed {
        return Err(task.status.error.clone());
    }

    let count = match until {
        Until::Ready if service.spec.is_job() => status.completed,
        Until::Ready => status.running + status.completed,
        Until::Started => {
            let started = tasks.iter().filter(|(task, _)| {
                task.has_run()
                    && (is_new(task, version) || task.desired_state() == TaskState::Running)
            });
            let slots: BTreeSet<&str> = started.map(|(_, view)| view.name.as_str()).collect();
            slots.len() as u64
        }
    };
    if status.converged || count >= status.wanted {
        return Ok(true);
    }

    let Some(gate) = &service.waiting else {
        return obstacle(status).map_or(Ok(false), Err);
    };
    if gate.expired {
        return Err(format!("it has waited too long for {}", gate.message));
    }
    for (status, other) in services_of(stack).filter(|(_, other)| requires(service, other)) {
        if let Some(reason) = obstacle(status) {
            return Err(format!("it needs {}: {reason}", other.spec.name));
        }
    }
    Ok(false)
}

/// Returns why the tasks of a service don't run, if waiting is unlikely to help.
fn obstacle(status: &ServiceView) -> Option<String> {
    let reason = status.reasons.iter().find(|reason| match reason.kind() {
        ReasonKind::GivenUp => true,
        ReasonKind::Obstacle => status.failing,
        _ => false,
    });
    reason.map(|reason| reason.detail.clone())
}

fn requires(service: &Service, other: &Service) -> bool {
    let mut dependencies = service.spec.depends_on.iter();
    dependencies.any(|dependency| !dependency.optional && dependency.service == other.spec.name)
}

fn is_removed(service: &Service) -> bool {
    service.suspended() == Some(SuspensionKind::Removed)
}
