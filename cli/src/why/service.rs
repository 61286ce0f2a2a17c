//! The diagnosis of a service of the cluster, or of one of its tasks. Pure.

use api::v1::{ServiceView, TaskView};
use engine::Protocol;
use jiff::Timestamp;
use model::{Cause, Health, PortProtocol, ReasonKind, Service, Task, TaskState};

use super::container;
use super::listeners::check_port;
use super::report::{Finding, Report, exit_meaning};
use crate::service::view::replicas;
use crate::task::view::current;

/// How long a task has to run until the failures before it no longer matter, in milliseconds.
const SETTLED_MS: i64 = 10_000;

/// What is known about a service.
#[derive(Debug, Default)]
pub(super) struct Facts {
    pub(super) view: ServiceView,
    /// The name of the task, if only one was asked for.
    pub(super) only: Option<String>,
    /// The tasks that were asked for, also former ones; the newest first.
    pub(super) tasks: Vec<TaskView>,
    /// The containers of those tasks that run on this host.
    pub(super) containers: Vec<container::Facts>,
    /// The log of the task that [`telling_task`] chooses.
    pub(super) log: Vec<String>,
}

/// The task whose log explains most: the one that has failed last, or else the newest.
pub(super) fn telling_task(tasks: &[TaskView]) -> Option<&Task> {
    let mut all = tasks.iter().filter_map(|view| view.task.as_ref());
    // A failure is history once the slot has another revision.
    let is_outdated = |task: &Task| {
        all.clone().any(|other| {
            other.slot == task.slot
                && other.revision != task.revision
                && other.meta.created_ms > task.meta.created_ms
        })
    };
    let failed = all
        .clone()
        .find(|task| has_failed(task) && !is_outdated(task));
    failed.or_else(|| all.next())
}

fn has_failed(task: &Task) -> bool {
    matches!(task.status.state(), TaskState::Failed | TaskState::Rejected)
}

pub(super) fn diagnose(facts: &Facts, now: Timestamp) -> Report {
    let view = &facts.view;
    let service = view.service.clone().unwrap_or_default();
    let name = &service.spec.name;
    let mut findings = Vec::new();
    let mut add = |finding: Finding| {
        if !findings.contains(&finding) {
            findings.push(finding);
        }
    };
    let failed = telling_task(&facts.tasks).filter(|task| has_failed(task));
    // An old failure doesn't matter for a service that runs as it should.
    let crashes = facts
        .tasks
        .first()
        .is_some_and(|task| is_retried(task, now))
        && !failed.is_some_and(|task| task.status.was_interrupted());
    if facts.only.is_some() || !view.converged || view.run_failed || crashes {
        let is_replaced = !crashes && facts.only.is_some() && facts.tasks.first().is_some_and(runs);
        if let Some(finding) = failed.map(|task| failure(name, task)) {
            add(if is_replaced {
                Finding::note(finding.text)
            } else {
                finding
            });
        }
    }
    facts
        .tasks
        .iter()
        .filter_map(|task| of_task(name, task, now))
        .for_each(&mut add);
    for local in &facts.containers {
        container::health(&local.container)
            .into_iter()
            .for_each(&mut add);
        ports(&service, local).into_iter().for_each(&mut add);
    }
    for problem in &view.problems {
        add(Finding::problem(
            problem,
            "check the nodes with `minictl doctor`",
        ));
    }
    if facts.only.is_none() {
        let rest = of_service(view, name, &findings);
        findings.extend(rest);
    }
    // A service that has not converged has its reasons above, and its first alert repeats them.
    let is_explained = findings.iter().any(|finding| finding.advice.is_some());
    for alert in &view.alerts {
        let is_repeated = view
            .reasons
            .first()
            .is_some_and(|first| alert.starts_with(&first.to_string()));
        if !(is_repeated && (is_explained || facts.only.is_some())) {
            findings.push(Finding::problem(
                alert,
                format!(
                    "see `minictl service ps {name}` and `minictl service inspect --pretty {name}`"
                ),
            ));
        }
    }
    let title = match (&facts.only, facts.tasks.first()) {
        (Some(only), Some(newest)) => {
            let task = newest.task.clone().unwrap_or_default();
            format!(
                "task {only}: {}",
                current(&task, "", newest.node_is_down, now)
            )
        }
        _ => format!("service {name}: {}", replicas(view, &service)),
    };
    Report {
        title,
        findings,
        log: facts.log.clone(),
    }
}

fn runs(view: &TaskView) -> bool {
    view.task
        .as_ref()
        .is_some_and(|task| task.status.state() == TaskState::Running)
}

/// Whether a task is a recent attempt after repeated failures. If it runs, that may only be for a
/// moment.
fn is_retried(view: &TaskView, now: Timestamp) -> bool {
    let is_recent = |task: &Task| now.as_millisecond() - task.status.at_ms < SETTLED_MS;
    let task = view.task.as_ref();
    task.is_some_and(|task| task.attempt > 1 && is_recent(task))
}

/// What the managers say about the whole service, except what was `found` about its tasks.
fn of_service(view: &ServiceView, name: &str, found: &[Finding]) -> Vec<Finding> {
    if view.converged {
        let has_no_tasks = view.wanted == 0 && view.completed == 0;
        let note = format!(
            "it should have no tasks now; see its mode and constraints with `minictl service inspect --pretty {name}`"
        );
        return Vec::from_iter(has_no_tasks.then(|| Finding::note(note)));
    }
    let is_first = view
        .service
        .as_ref()
        .is_some_and(|service| service.revision == 1);
    let advice = match view.failed {
        true if is_first => "when the cause is gone, repeat the deployment".to_owned(),
        true => format!(
            "when the cause is gone, repeat the deployment or run `minictl service update --force {name}`; or go back with `minictl service rollback {name}`"
        ),
        false => format!("watch its tasks with `minictl service ps {name}`"),
    };
    let is_known = |reason: &str| {
        let cause = reason.split_once(": ").map_or(reason, |(_, cause)| cause);
        found
            .iter()
            .any(|finding| finding.text.contains(cause) || reason.starts_with(&finding.text))
    };
    let reasons = view
        .reasons
        .iter()
        .filter(|reason| reason.kind() != ReasonKind::Progress)
        .map(ToString::to_string)
        .filter(|reason| !is_known(reason));
    let mut findings: Vec<Finding> = reasons
        .map(|reason| Finding::problem(reason, &advice))
        .collect();
    if findings.is_empty() && found.iter().all(|finding| finding.advice.is_none()) {
        let text = format!("its tasks are not all ready yet ({})", view.progress);
        findings.push(Finding::problem(text, advice));
    }
    findings
}

fn failure(service: &str, task: &Task) -> Finding {
    let error = &task.status.error;
    let text = format!("a task has failed: {error}");
    match (task.status.cause(), task.status.exit_code) {
        (Cause::OutOfMemory, _) => Finding::problem(
            text,
            format!("raise the limit with `minictl service update --limit-memory SIZE {service}`"),
        ),
        (Cause::ExitCode, Some(code)) => Finding::problem(
            format!("{text}: {}", exit_meaning(code)),
            format!("read its log with `minictl service logs {service}`"),
        ),
        (Cause::Disk, _) => Finding::problem(
            text,
            "check the disk of its node with `minictl doctor` there",
        ),
        _ if task.status.state() == TaskState::Rejected => Finding::problem(
            text,
            format!(
                "check its image, registry login and mounts with `minictl service inspect --pretty {service}`"
            ),
        ),
        _ => Finding::problem(
            text,
            format!("see all failures with `minictl service ps --no-trunc {service}`"),
        ),
    }
}

/// What keeps a task that should run from running or answering.
fn of_task(service: &str, view: &TaskView, now: Timestamp) -> Option<Finding> {
    let task = view.task.as_ref().filter(|task| task.is_wanted())?;
    let waiting = view.waiting.as_ref().map_or("", |it| &it.detail);
    if !view.advice.is_empty() {
        let text = format!("{} is waiting: {waiting}", view.name);
        return Some(Finding::problem(text, &view.advice));
    }
    if view.node_is_down {
        let text = format!("its node {} is down", view.node_name);
        return Some(Finding::problem(
            text,
            "start minid there, or see `minictl node ls`",
        ));
    }
    if task.status.state() == TaskState::Running {
        let advice = format!(
            "see the results of the check with `minictl why {}` on {}",
            view.name, view.node_name
        );
        let is_unhealthy = task.status.health() == Health::Unhealthy;
        return is_unhealthy
            .then(|| Finding::problem(format!("{} is unhealthy", view.name), advice));
    }
    if waiting.is_empty() {
        return Some(Finding::note(format!(
            "{} is {}",
            view.name,
            task.status.state()
        )));
    }
    let advice = match task.node_id.is_empty() {
        true => format!(
            "compare `minictl node ls` with the constraints and reservations in `minictl service inspect --pretty {service}`"
        ),
        false if task.status.state() == TaskState::Preparing => format!(
            "watch the download with `minictl pull {}` on {}",
            view.image, view.node_name
        ),
        false if task.not_before_ms > now.as_millisecond() => {
            format!("see why the last one ended with `minictl service logs {service}`")
        }
        false => "if it waits for another service, run `minictl why` for that one".to_owned(),
    };
    Some(Finding::problem(
        format!("a task is waiting: {waiting}"),
        advice,
    ))
}

/// Checks the published ports of a service against a task that runs on this host.
fn ports(service: &Service, local: &container::Facts) -> Vec<Finding> {
    let check = |port: &model::PortSpec| {
        let protocol = match port.protocol() {
            PortProtocol::Udp => Protocol::Udp,
            _ => Protocol::Tcp,
        };
        check_port(
            local.listeners.as_ref()?,
            u16::try_from(port.target).ok()?,
            protocol,
        )
    };
    service
        .spec
        .endpoint
        .ports
        .iter()
        .filter_map(check)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Changes a service whose only task is new. The report must have all `parts`, each once.
    #[track_caller]
    fn check(
        change: fn(&mut ServiceView, &mut TaskView, &mut Task),
        is_problem: bool,
        parts: &[&str],
    ) {
        let mut facts = Facts::default();
        facts.view.service.insert(Service::default()).spec.name = "web".to_owned();
        facts.view.wanted = 1;
        let (mut view, mut task) = (TaskView::default(), Task::default());
        task.set_desired_state(TaskState::Running);
        change(&mut facts.view, &mut view, &mut task);
        view.task = Some(task);
        facts.tasks.push(view);
        let report = diagnose(&facts, Timestamp::UNIX_EPOCH);
        let text = report.to_string();
        assert_eq!(report.has_problems(), is_problem, "{text}");
        for part in parts {
            assert_eq!(text.matches(part).count(), 1, "{part:?} in:\n{text}");
        }
    }

    fn fail(task: &mut Task, state: TaskState, code: Option<i32>, error: &str) {
        task.status.set_state(state);
        (task.status.exit_code, task.status.error) = (code, error.to_owned());
        task.status
            .set_cause(code.map_or(Cause::Unspecified, |_| Cause::ExitCode));
    }

    #[test]
    fn a_crash_loop_is_a_problem_while_a_task_happens_to_run() {
        let (mut running, mut failed) = (Task::default(), Task::default());
        running.status.set_state(TaskState::Running);
        running.attempt = 2;
        fail(&mut failed, TaskState::Failed, Some(3), "non-zero exit (3)");
        let view = |task| TaskView {
            task: Some(task),
            ..TaskView::default()
        };
        let mut facts = Facts {
            tasks: vec![view(running), view(failed)],
            ..Facts::default()
        };
        facts.view.converged = true;
        for only in [None, Some("web.1".to_owned())] {
            facts.only = only;
            let at = |ms| diagnose(&facts, Timestamp::from_millisecond(ms).unwrap());
            assert!(at(0).has_problems());
            assert!(!at(SETTLED_MS).has_problems());
        }
    }

    #[test]
    fn a_service_is_explained() {
        check(|_, _, _| {}, true, &["service web: 0/1", "not all ready"]);
        check(
            |service, _, task| {
                service.converged = true;
                fail(task, TaskState::Failed, Some(1), "long ago");
            },
            false,
            &["no problem found"],
        );
        check(
            |service, _, task| {
                service.reasons =
                    vec![ReasonKind::Obstacle.with("failed: task: non-zero exit (127)")];
                fail(
                    task,
                    TaskState::Failed,
                    Some(127),
                    "task: non-zero exit (127)",
                );
            },
            true,
            &["non-zero exit (127)", "was not found", "service logs web"],
        );
        check(
            |_, _, task| {
                fail(
                    task,
                    TaskState::Failed,
                    Some(137),
                    "task: non-zero exit (137): out of memory",
                );
                task.status.set_cause(Cause::OutOfMemory);
            },
            true,
            &["--limit-memory"],
        );
        check(
            |_, _, task| fail(task, TaskState::Rejected, None, "pull web: denied"),
            true,
            &["denied", "registry login"],
        );
        check(
            |_, view, _| view.waiting = Some(ReasonKind::Obstacle.with("no suitable node")),
            true,
            &["no suitable node", "constraints"],
        );
        check(
            |_, view, task| {
                task.node_id = "n1".to_owned();
                view.waiting = Some(ReasonKind::Gate.with("db service_healthy 0/1"));
            },
            true,
            &["is waiting: db service_healthy", "another service"],
        );
        check(|_, view, _| view.node_is_down = true, true, &["is down"]);
        check(
            |service, _, _| {
                (service.failed, service.reasons) =
                    (true, vec![ReasonKind::Obstacle.with("update paused")])
            },
            true,
            &["update paused", "service rollback web"],
        );
    }

    #[test]
    fn a_failure_of_a_replaced_revision_is_history() {
        let mut failed = Task::default();
        fail(&mut failed, TaskState::Failed, Some(1), "old");
        for (revision, error) in [(0, "old"), (1, "")] {
            let mut next = Task {
                revision,
                ..Task::default()
            };
            next.meta.created_ms = 1;
            let tasks = [next, failed.clone()].map(|task| TaskView {
                task: Some(task),
                ..TaskView::default()
            });
            assert_eq!(telling_task(&tasks).unwrap().status.error, error);
        }
    }
}
