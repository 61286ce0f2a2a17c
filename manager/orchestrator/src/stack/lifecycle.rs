//! Stores what `compose start`, `stop` and similar verbs ask of the services of a stack.
//! [`crate::service::reconcile`] carries that out.

use model::{
    Service, ServiceSpec, StackSpec, StartMode, Suspension, SuspensionKind, Task, TaskState,
};
use spec::Timestamp;
use store::{Change, View};

use super::origin::Origin;
use crate::plan::Ids;
use crate::service::slots::{has_ended, is_runnable};
use crate::service::suspension::resume;
use crate::service::{AppliedSpec, apply_spec};

/// An operation on services. A timeout is in milliseconds, and replaces their grace period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Starts the containers that have exited or were only created.
    Start,
    /// Stops the tasks, those of dependents first.
    Stop {
        /// The time from the stop signal to SIGKILL.
        timeout_ms: Option<u64>,
    },
    /// Stops the tasks at once, with SIGKILL.
    Kill,
    /// Freezes the tasks.
    Pause,
    /// Thaws the tasks.
    Unpause,
    /// Removes the containers of the services that have exited.
    RemoveContainers,
    /// Replaces the tasks as an update does.
    Restart {
        /// The time from the stop signal to SIGKILL.
        timeout_ms: Option<u64>,
        /// Whether the services follow that depend on these with `restart: true`.
        with_dependents: bool,
    },
}

/// Why an operation is refused. Each variant has the name of the service.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OperationError {
    /// A paused service can't be started.
    #[error("service `{0}` is paused; use `minictl compose unpause`")]
    Paused(String),
    /// An update would take a frozen task for one that works.
    #[error("service `{0}` is being updated, so it can't be paused; wait for that, or stop it")]
    Updating(String),
    /// A restart would run a job that none of its triggers has started.
    #[error(
        "job `{0}` only runs by its triggers, so it can't be restarted; if they allow it, use `minictl compose run`"
    )]
    Triggered(String),
}

/// Returns the changes for an operation on services of one stack. A service that is already in the
/// requested state stays as it is.
pub fn operate(
    view: &View,
    services: &[&Service],
    operation: Operation,
    now: Timestamp,
    ids: Ids<'_>,
) -> Result<Vec<Change>, OperationError> {
    let mut changes = Vec::new();
    let mut restarted_alone = Vec::new();
    for &known in services {
        let mut service = known.clone();
        match operation {
            Operation::Start => changes.extend(start(view, &mut service)?),
            Operation::Stop { timeout_ms } => stop(&mut service, timeout_ms, false, now),
            Operation::Kill => stop(&mut service, None, true, now),
            Operation::Pause => pause(view, &mut service, now)?,
            Operation::Unpause if known.is_stopped() => {}
            Operation::Unpause => resume(&mut service),
            Operation::RemoveContainers => remove_containers(view, &mut service, now),
            Operation::Restart { .. } if known.spec.is_triggered() => {
                return Err(OperationError::Triggered(known.spec.name.clone()));
            }
            Operation::Restart {
                timeout_ms,
                with_dependents,
            } => {
                let applied = restart(view, known, timeout_ms, now, &mut *ids);
                changes.extend(applied.changes);
                if !with_dependents {
                    restarted_alone.push(applied.service);
                }
            }
        }

        if service != *known {
            // A command that waits for an earlier change must not take the stop for its result.
            service.generation += u64::from(service.suspension.is_some());
            changes.push(Change::update(service));
        }
    }
    changes.extend(spare_dependents(view, &restarted_alone));
    Ok(changes)
}

/// Returns whether a deployment starts a service. Only a person starts one that was merely created,
/// as by `compose run`, because its command may do anything.
pub(super) fn start_mode(
    origin: &Origin<'_>,
    stack: &StackSpec,
    requested: &ServiceSpec,
    known: Option<&Service>,
) -> StartMode {
    let has_never_run = known.is_none_or(is_only_created);
    match origin {
        Origin::Asked | Origin::Adopted(_) => stack.start(),
        Origin::Updated if has_never_run => StartMode::Nothing,
        Origin::Kept { not_started, .. }
            if has_never_run && not_started.contains(&requested.name) =>
        {
            StartMode::Nothing
        }
        Origin::Updated | Origin::Kept { .. } => StartMode::Changed,
    }
}

/// Returns the full names of the services of a stack that were created, but not started.
pub(super) fn not_started(view: &View, stack_id: &str) -> Vec<String> {
    view.deployed_services_of(stack_id)
        .filter(|service| is_only_created(service))
        .map(|service| service.spec.name.clone())
        .collect()
}

pub(super) fn is_only_created(service: &Service) -> bool {
    service.suspended() == Some(SuspensionKind::Created)
}

/// Decides whether a service runs after a deployment. `known` is the service before that.
pub(super) fn start_on_deployment(
    applied: &mut AppliedSpec,
    known: Option<&Service>,
    mode: StartMode,
    now: Timestamp,
) {
    let suspension = known.and_then(|known| known.suspension);
    let was_removed = known.and_then(Service::suspended) == Some(SuspensionKind::Removed);

    match mode {
        StartMode::Listed if applied.service.suspension.is_some() => {
            applied.edit(resume);
            applied.details.push("started".to_owned());
        }
        StartMode::Listed | StartMode::Changed => {}
        StartMode::Nothing if applied.replaces_tasks || was_removed => {
            applied.edit(|service| {
                service.suspension = Some(Suspension::new(SuspensionKind::Created, now));
                // All old tasks stop at once, so there is nothing to roll out.
                service.rollout = None;
            });
            applied.details.push("created, but not started".to_owned());
        }
        StartMode::Nothing => applied.edit(|service| service.suspension = suspension),
    }
}

/// Returns the changes of the tasks that had ended for good, and whose containers run again.
fn start(view: &View, service: &mut Service) -> Result<Vec<Change>, OperationError> {
    match service.suspended() {
        Some(SuspensionKind::Paused) => {
            return Err(OperationError::Paused(service.spec.name.clone()));
        }
        Some(SuspensionKind::Removed) => return Ok(Vec::new()),
        _ => resume(service),
    }
    // A job that is complete has nothing left to do.
    if service.spec.is_job() {
        return Ok(Vec::new());
    }

    let mut changes = Vec::new();
    for task in view.tasks_of(&service.id) {
        if is_runnable(task) && has_ended(task) {
            service.latches.clear();
            changes.push(Change::update(Task {
                desired_state: TaskState::Shutdown.into(),
                keeps_container: true,
                ..Task::clone(task)
            }));
        }
    }
    Ok(changes)
}

fn stop(service: &mut Service, timeout_ms: Option<u64>, kills: bool, now: Timestamp) {
    let earlier = service.suspension.filter(|_| service.is_stopped());
    let suspension = earlier.unwrap_or(Suspension::new(SuspensionKind::Stopped, now));
    service.suspension = Some(Suspension {
        timeout_ms: timeout_ms.or(suspension.timeout_ms),
        kills: kills || suspension.kills,
        ..suspension
    });
}

fn pause(view: &View, service: &mut Service, now: Timestamp) -> Result<(), OperationError> {
    let is_active =
        service.next_run.is_some() || view.tasks_of(&service.id).any(|task| task.is_wanted());
    if service.suspension.is_some() || !is_active {
        return Ok(());
    }

    let rollout = service.rollout.as_ref();
    if rollout.is_some_and(|rollout| rollout.state().moves()) {
        return Err(OperationError::Updating(service.spec.name.clone()));
    }
    service.suspension = Some(Suspension::new(SuspensionKind::Paused, now));
    Ok(())
}

fn remove_containers(view: &View, service: &mut Service, now: Timestamp) {
    if service.has_exited(view.tasks_of(&service.id).map(AsRef::as_ref)) {
        let new = Suspension::new(SuspensionKind::Removed, now);
        let suspension = service.suspension.get_or_insert(new);
        suspension.set_kind(SuspensionKind::Removed);
    }
}

fn restart(
    view: &View,
    known: &Service,
    timeout_ms: Option<u64>,
    now: Timestamp,
    ids: Ids<'_>,
) -> AppliedSpec {
    let mut spec = known.spec.clone();
    spec.task.force += 1;

    let mut applied = apply_spec(view, Some(known), spec, &known.stack_id, now, ids);
    applied.set_stop_timeout(timeout_ms);
    applied
}

/// Notes in the other services of their stack that they have started with the new revisions of the
/// `restarted` ones, so that they don't restart too.
fn spare_dependents(view: &View, restarted: &[Service]) -> Vec<Change> {
    let find = |name: &str| restarted.iter().find(|service| service.spec.name == name);
    let others = restarted
        .iter()
        .take(1)
        .flat_map(|first| view.services_of(&first.stack_id))
        .filter(|other| find(&other.spec.name).is_none());

    let mut changes = Vec::new();
    for known in others {
        let mut service = Service::clone(known);
        for latch in &mut service.latches {
            if let Some(dependency) = find(&latch.dependency) {
                latch.dependency_revision = dependency.revision;
            }
        }
        if service != **known {
            changes.push(Change::update(service));
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gate::test_cluster::TestCluster;
    use crate::stack::roll_back;
    use crate::stack::tests::{known, service, stack, succeed, up};

    #[test]
    fn a_rollback_starts_no_service_that_was_only_created() {
        for is_removed_later in [false, true] {
            let mut cluster = TestCluster::new();
            let mut deploy = |services, start, prune| {
                let mut spec = stack(services);
                spec.prune = prune;
                spec.set_start(start);
                up(&mut cluster, &spec);
                succeed(&mut cluster);
            };
            deploy(vec![service("web")], StartMode::Listed, false);
            deploy(vec![service("reset")], StartMode::Nothing, false);
            if is_removed_later {
                deploy(vec![service("web")], StartMode::Listed, true);
            } else {
                let mut changed = service("reset");
                changed.task.container.image = "reset:2".into();
                deploy(vec![changed], StartMode::Nothing, false);
            }
            let reset = cluster.state.services().named("shop_reset").unwrap();
            cluster.reconcile(&reset.id.clone());

            let shop = known(&cluster);
            let back = cluster.ask(|state, now, ids| roll_back(state, &shop, Some(2), now, ids));
            cluster.apply(back.unwrap().changes);

            let reset = cluster.state.services().named("shop_reset").unwrap();
            assert_eq!(reset.spec.task.container.image, "reset:1");
            assert_eq!(not_started(&cluster.state, &shop.id), ["shop_reset"]);
        }
    }
}
