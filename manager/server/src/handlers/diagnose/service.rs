//! Decides whether the tasks of a service do what they should. Pure.

use std::cmp::Reverse;
use std::time::Duration;

use diagnosis::{Advice, Kind, Problem, exit_meaning};
use model::reason::{ReasonKind, sentences};
use model::{Cause, Health, Rollout, RolloutState, Service, SuspensionKind, Task, TaskState};
use orchestrator::rollout::SLOW_AFTER;
use orchestrator::status::{self, ServiceStatus};
use orchestrator::{data, gate, stack};
use spec::Timestamp;
use store::View;

use crate::handlers::subject::service_subject;

/// Returns at most one problem of a service's tasks, and its notices. `shown` is its status as
/// deployments see it. `of_slot` is a crash loop or a task without a node.
pub(super) fn check(
    view: &View,
    service: &Service,
    shown: &ServiceStatus,
    of_slot: Option<String>,
    now: Timestamp,
) -> Vec<Problem> {
    let entry = |kind, cause: &str| Problem::new(service_subject(service), kind, cause);
    let name = &service.spec.name;
    let mut problems: Vec<Problem> = cut_short(view, service, now).into_iter().collect();

    if let Some(kind) = service.suspended() {
        let command = match kind {
            SuspensionKind::Paused => format!("`minictl unpause {name}`"),
            SuspensionKind::Removed => "`minictl up -d` in its folder".to_owned(),
            SuspensionKind::Stopped | SuspensionKind::Created => format!("`minictl start {name}`"),
        };
        let cause = format!("it is {kind}; {command} lets it run");
        problems.push(entry(Kind::Stopped, &cause));
        return problems;
    }
    if shown.converged
        && let Some(owner) = status::stopped_owner(view, service)
    {
        let cause = format!(
            "it is stopped with {0}; `minictl start {0} {name}` lets both run",
            owner.spec.name
        );
        problems.push(entry(Kind::Stopped, &cause));
        return problems;
    }

    // A deployment has failed if it was rolled back, or if a node can't publish it. The tasks may
    // be well all the same, so they are judged without either.
    let rollback = automatic_rollback(service);
    let has_node_reasons = shown
        .reasons
        .iter()
        .any(|reason| reason.kind() == ReasonKind::Node);
    let own = (rollback.is_some() || has_node_reasons).then(|| status_of_tasks(view, service, now));
    let status = own.as_ref().unwrap_or(shown);

    // A service that was scaled to 0 is switched off, however its last update has ended.
    let has_no_tasks = status.wanted == 0 && status.running == 0 && status.completed == 0;
    if has_no_tasks && (status.converged || status.failed) {
        let cause = format!(
            "it should have no tasks now; see its mode and constraints with `minictl service inspect --pretty {name}`"
        );
        let kind = if service.spec.is_job() {
            Kind::Detail
        } else {
            Kind::Stopped
        };
        problems.push(entry(kind, &cause));
        return problems;
    }
    if let Some(problem) = failure(view, service, status, of_slot, now) {
        problems.push(problem);
    } else if !status.converged {
        let reasons = sentences(&status.reasons).join("; ");
        problems.push(entry(
            Kind::Starting,
            &format!("is not ready yet: {reasons}"),
        ));
    } else if has_exited(view, service, status) {
        let cause = format!(
            "it has exited with code 0, and its restart policy doesn't start it again; `minictl start {name}` lets it run"
        );
        problems.push(entry(Kind::Stopped, &cause));
    } else if let Some(cause) = orchestrator::service::lack_of_redundancy(view, service) {
        let advice = "make room on another node, or give the service a constraint for this one";
        problems.push(entry(Kind::Redundancy, &cause).with_advice(Advice::text(advice)));
    }
    if let Some(crowding) = orchestrator::groups::crowding(view, service)
        && problems.iter().all(|known| known.kind != Kind::Redundancy)
    {
        let advice = Advice::text(crowding.advice);
        problems.push(entry(Kind::Redundancy, &crowding.cause).with_advice(advice));
    }
    if let Some(rollout) = rollback {
        let cause = format!("its last update was rolled back: {}", rollout.reason);
        let advice = Advice::text("when the cause is gone, repeat the deployment");
        problems.push(entry(Kind::RolledBack, &cause).with_advice(advice));
    }
    problems.extend(kept_image(view, service));
    problems
}

/// Whether all tasks of a service have ended well, although nothing waits for that. A database does
/// so when it is told to shut down.
fn has_exited(view: &View, service: &Service, status: &ServiceStatus) -> bool {
    status.running == 0 && status.completed > 0 && !gate::runs_to_completion(view, service)
}

/// Returns a problem if a service runs the image of a release that was undone otherwise.
fn kept_image(view: &View, service: &Service) -> Option<Problem> {
    let good = stack::before_kept_image(view, service)?;
    let cause = format!(
        "it runs the image of a failed release, and the other services those of deployment {}",
        good.number
    );
    let advice = Advice::run(
        "deploy a version that works, or restore its old image with {}; add --with-data if that can't read today's data",
        stack::rollback_command(good),
    );
    Some(Problem::new(service_subject(service), Kind::Deployment, cause).with_advice(advice))
}

/// Returns a notice if a task was cut short in the last day, unless a task of a later revision has
/// stopped well since.
fn cut_short(view: &View, service: &Service, now: Timestamp) -> Option<Problem> {
    let was_cut_short = |task: &Task| task.status.cause() == Cause::CutShort;
    let task = view
        .tasks_of(&service.id)
        .filter(|task| task.status.state() == TaskState::Shutdown)
        .filter(|task| now - task.meta.updated_at < Duration::from_hours(24))
        .max_by_key(|task| (task.revision, was_cut_short(task), task.meta.updated_at))
        .filter(|task| was_cut_short(task))?;
    let cause = format!("{} {}", task.name(&service.spec.name), task.status.error);
    Some(Problem::new(
        service_subject(service),
        Kind::Incident,
        cause,
    ))
}

/// Returns the last rollout if it has failed, and was rolled back without a person.
fn automatic_rollback(service: &Service) -> Option<&Rollout> {
    let rollout = service.rollout.as_ref()?;
    (rollout.state() == RolloutState::RolledBack && !rollout.reason.is_empty()).then_some(rollout)
}

fn status_of_tasks(view: &View, service: &Service, now: Timestamp) -> ServiceStatus {
    let mut service = service.clone();
    if automatic_rollback(&service).is_some() {
        service.rollout = None;
    }
    status::of(view, &service, now)
}

fn failure(
    view: &View,
    service: &Service,
    status: &ServiceStatus,
    of_slot: Option<String>,
    now: Timestamp,
) -> Option<Problem> {
    let is_job = service.spec.is_job();
    let lacks_tasks = !is_job && status.running + status.completed < status.wanted;
    let is_wrong = status.failed
        || status.failing
        || status.run_failed
        || !service.error.is_empty()
        || !service.holdup.is_empty()
        || (!status.converged && !is_on_its_way(view, service, lacks_tasks, now));
    let reasons =
        Some(sentences(&status.reasons).join("; ")).filter(|text| is_wrong && !text.is_empty());
    let of_slot = of_slot.filter(|_| status.wanted > 0);
    // The reasons of a service that has converged leave out the failures before its last restart.
    let mut cause = if status.converged && !status.run_failed {
        of_slot.or(reasons)?
    } else {
        reasons.or(of_slot)?
    };
    if !is_job {
        cause = format!("{}/{} tasks run: {cause}", status.running, status.wanted);
    }
    let failed = last_failed_task(view, service);
    if let Some(task) = failed.filter(|task| task.status.cause() == Cause::ExitCode)
        && let Some(code) = task.status.exit_code
    {
        cause += &format!(" ({})", exit_meaning(code));
    }

    let state = service.rollout.as_ref().map(Rollout::state);
    let is_paused = matches!(
        state,
        Some(RolloutState::Paused | RolloutState::RollbackPaused)
    );
    let kind = if status.run_failed {
        Kind::Job
    } else if is_paused && !lacks_tasks {
        Kind::Deployment
    } else {
        Kind::Failing
    };
    let problem = Problem::new(service_subject(service), kind, cause);
    let wait = view
        .tasks_of(&service.id)
        .find_map(|task| data::wait_of(view, task));
    let name = &service.spec.name;
    let hint = match (wait, failed) {
        // The reason of a slot that stands still says what to do.
        (Some(_), _) if lacks_tasks && !is_paused => return Some(problem),
        (Some(wait), _) => wait.advice,
        (None, Some(task)) => hint_for_failure(name, task),
        (None, None) => hint_for_waiting(view, service),
    };
    let advice = if state == Some(RolloutState::Paused) && service.previous.is_some() {
        let sentence =
            format!("{hint}; when the cause is gone, repeat the deployment, or go back with {{}}");
        Advice::run(&sentence, format!("minictl service rollback {name}"))
    } else if status.failed {
        let sentence = format!("{hint}; when the cause is gone, repeat the deployment or run {{}}");
        Advice::run(&sentence, format!("minictl service update --force {name}"))
    } else {
        Advice::text(hint)
    };
    Some(problem.with_advice(advice))
}

/// Whether the tasks that don't run yet are starting normally, as in every deployment.
fn is_on_its_way(view: &View, service: &Service, lacks_tasks: bool, now: Timestamp) -> bool {
    let is_recent = |time: Timestamp| now - time < SLOW_AFTER;
    let is_normal = |task: &Task| {
        let has_no_node =
            task.status.state() == TaskState::Pending && !task.status.message.is_empty();
        let is_in_time = is_recent(task.meta.updated_at) || status::gate_wait(view, task).is_some();
        is_in_time && !(lacks_tasks && (task.attempt > 0 || has_no_node))
    };
    let mut starting = view
        .tasks_of(&service.id)
        .filter(|task| task.is_wanted() && task.status.state() < TaskState::Running)
        .peekable();
    match starting.peek() {
        Some(_) => starting.all(|task| is_normal(task)),
        None => !lacks_tasks || is_recent(service.meta.updated_at),
    }
}

/// Returns the task of the wanted revision that has failed last, unless the newest finds no node.
fn last_failed_task<'a>(view: &'a View, service: &Service) -> Option<&'a Task> {
    let mut tasks: Vec<&Task> = view.tasks_of(&service.id).map(AsRef::as_ref).collect();
    tasks.sort_by_key(|task| Reverse(task.meta.created_at));
    let is_unplaced =
        |task: &&Task| task.status.state() == TaskState::Pending && !task.status.message.is_empty();
    if tasks.first().is_some_and(is_unplaced) {
        return None;
    }
    tasks.into_iter().find(|task| {
        task.revision == service.revision
            && matches!(task.status.state(), TaskState::Failed | TaskState::Rejected)
    })
}

fn hint_for_failure(service: &str, task: &Task) -> String {
    match task.status.cause() {
        Cause::OutOfMemory => {
            format!("raise the limit with `minictl service update --limit-memory SIZE {service}`")
        }
        Cause::NodeOutOfMemory => "see what uses the memory with `minictl stats` on its node, then limit or move that, or add memory".to_owned(),
        Cause::ExitCode => format!("read its log with `minictl service logs {service}`"),
        Cause::Disk => "check the disk of its node with `minictl doctor` there".to_owned(),
        _ if task.status.state() == TaskState::Rejected => format!(
            "check its image, registry login and mounts with `minictl service inspect --pretty {service}`"
        ),
        _ => format!("see all failures with `minictl service ps --no-trunc {service}`"),
    }
}

fn hint_for_waiting(view: &View, service: &Service) -> String {
    let name = &service.spec.name;
    let hint = |task: &Task| {
        let node = view
            .nodes()
            .get(&task.node_id)
            .map(|node| &node.description.hostname);
        match (task.status.state(), node) {
            (TaskState::Pending, _) if !task.status.message.is_empty() => Some(format!(
                "compare `minictl node ls` with the constraints and reservations in `minictl service inspect --pretty {name}`"
            )),
            _ if status::gate_wait(view, task).is_some() => {
                Some("run `minictl why` for the services that it waits for".to_owned())
            }
            (TaskState::Preparing, Some(node)) => {
                Some(format!("watch the download with `minictl pull` on {node}"))
            }
            (_, Some(node)) if task.status.health() == Health::Unhealthy => Some(format!(
                "see the results of its health check with `minictl why {name}` on {node}"
            )),
            _ => None,
        }
    };
    view.tasks_of(&service.id)
        .filter(|task| task.is_wanted())
        .find_map(|task| hint(task))
        .unwrap_or_else(|| format!("watch its tasks with `minictl service ps {name}`"))
}

#[cfg(test)]
mod tests {
    use model::{Node, NodeState, ServiceMode};

    use super::*;

    /// Checks a service with one replica, whose task runs unless it is changed.
    fn diagnose(change: impl FnOnce(&mut Service, &mut Task)) -> Vec<Problem> {
        let mut node = Node {
            id: "n".to_owned(),
            ..Node::default()
        };
        node.status.set_state(NodeState::Ready);
        let mut service = Service {
            id: "id".to_owned(),
            previous: Some(Box::default()),
            ..Service::default()
        };
        service.spec.name = "web".to_owned();
        service.spec.mode = Some(ServiceMode::Replicated(Default::default()));
        if let Some(ServiceMode::Replicated(mode)) = &mut service.spec.mode {
            mode.replicas = 1;
        }
        let mut task = Task {
            id: "t".to_owned(),
            service_id: "id".to_owned(),
            node_id: "n".to_owned(),
            slot: 1,
            ..Task::default()
        };
        task.set_desired_state(TaskState::Running);
        task.status.set_state(TaskState::Running);
        change(&mut service, &mut task);
        let mut view = View::default();
        view.advance(1, 1);
        view.apply(store::Transaction {
            changes: vec![
                store::Change::create(node),
                store::Change::create(service.clone()),
                store::Change::create(task),
            ],
            ..Default::default()
        });
        let now = Timestamp::EPOCH + 10 * SLOW_AFTER;
        check(
            &view,
            &service,
            &status::of(&view, &service, now),
            None,
            now,
        )
    }

    fn kinds(problems: &[Problem]) -> Vec<Kind> {
        problems.iter().map(|problem| problem.kind).collect()
    }

    fn end_rollout(service: &mut Service, state: RolloutState) {
        let rollout = service.rollout.insert(Rollout::default());
        rollout.set_state(state);
        rollout.reason = "a task has failed".to_owned();
    }

    fn fail(task: &mut Task, state: TaskState, cause: Cause) {
        task.status.set_state(state);
        task.status.set_cause(cause);
        task.status.exit_code = Some(127);
        task.status.error = "it broke".to_owned();
    }

    #[test]
    fn a_rollback_is_a_notice_and_hides_no_later_failure() {
        assert_eq!(diagnose(|_, _| {}), []);
        let well = diagnose(|service, _| end_rollout(service, RolloutState::RolledBack));
        assert_eq!(kinds(&well), [Kind::RolledBack]);
        let unwell = diagnose(|service, task| {
            end_rollout(service, RolloutState::RolledBack);
            fail(task, TaskState::Failed, Cause::ExitCode);
        });
        assert_eq!(kinds(&unwell), [Kind::Failing, Kind::RolledBack]);
    }

    #[test]
    fn a_suspended_service_is_only_a_notice() {
        for kind in [SuspensionKind::Stopped, SuspensionKind::Paused] {
            let found = diagnose(|service, task| {
                service.suspension = Some(model::Suspension::new(kind, Timestamp::EPOCH));
                end_rollout(service, RolloutState::Paused);
                fail(task, TaskState::Failed, Cause::ExitCode);
            });
            assert_eq!(kinds(&found), [Kind::Stopped]);
            assert!(found[0].to_string().contains(&format!("it is {kind}")));
        }
    }

    #[test]
    fn a_service_that_has_exited_with_0_is_stopped() {
        let found = diagnose(|service, task| {
            let policy = &mut service.spec.task.restart;
            policy.set_condition(model::RestartCondition::OnFailure);
            task.status.set_state(TaskState::Complete);
        });
        assert_eq!(kinds(&found), [Kind::Stopped]);
        assert!(found[0].cause.contains("minictl start web"));
    }

    #[test]
    fn a_paused_update_can_be_rolled_back() {
        let found = diagnose(|service, _| end_rollout(service, RolloutState::Paused));
        assert_eq!(kinds(&found), [Kind::Deployment]);
        assert_eq!(found[0].command(), Some("minictl service rollback web"));
    }

    #[test]
    fn the_advice_fits_the_failure() {
        for (state, cause, words) in [
            (
                TaskState::Failed,
                Cause::ExitCode,
                "was not found); read its log",
            ),
            (TaskState::Failed, Cause::OutOfMemory, "--limit-memory"),
            (
                TaskState::Failed,
                Cause::NodeOutOfMemory,
                "what uses the memory",
            ),
            (TaskState::Rejected, Cause::Unspecified, "registry login"),
        ] {
            let found = diagnose(|_, task| fail(task, state, cause));
            assert_eq!(kinds(&found), [Kind::Failing]);
            assert!(found[0].to_string().contains(words), "{}", found[0]);
        }
    }
}
