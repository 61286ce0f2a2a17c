//! The reports on the services, tasks and nodes of the cluster.

use std::cmp::Reverse;
use std::time::Duration;

use api::v1::{
    ListNodesRequest, ListServicesRequest, LogsRequest, ServiceView, SiteState, TaskView,
};
use client::Client;
use console::instant::age;
use diagnosis::{Kind, Object, Problem, Subject};
use jiff::Timestamp;
use model::http::{Page, Site};
use model::{STACK_LABEL, Task, TaskState};
use tonic::{Code, Status};

use super::report::Report;
use super::{LOG_LINES, lines};
use crate::commands::service::view::replicas;
use crate::commands::task::view::{current, tasks};
use crate::failure::Failure;
use crate::problems::{self, HostProblems};

/// How long a node may take to send the last lines of a log.
const LOG_TIMEOUT: Duration = Duration::from_secs(5);

/// Reports on the service of this name, on such a task, or on the services of such a stack. Returns
/// nothing if there are none.
pub(super) fn services(
    client: &Client,
    host: Option<&HostProblems>,
    name: &str,
) -> Result<Vec<Report>, Failure> {
    let services_of = |stack: &str| {
        let stack = stack.to_owned();
        let reply = client.list_services(ListServicesRequest { stack });
        reply.map(|reply| reply.services)
    };
    let mut tasks = tasks(client, "", "", "")?;
    tasks.sort_by_key(|view| Reverse(view.task.as_ref().map(|task| task.meta.created_at)));
    let is_service = |view: &ServiceView, name: &str| {
        let service = view.service.as_ref();
        service
            .is_some_and(|service| is_spelled(&service.spec.name, name) || is_id(&service.id, name))
    };
    let is_task = |view: &TaskView| {
        is_spelled(&view.name, name)
            || view.container_name == name
            || view.task.as_ref().is_some_and(|task| is_id(&task.id, name))
    };

    let mut views = services_of("")?;
    let mut asked_task = None;
    if views.iter().any(|view| is_service(view, name)) {
        views.retain(|view| is_service(view, name));
    } else if let Some(task) = tasks.iter().find(|view| is_task(view)).cloned() {
        views.retain(|view| is_service(view, &task.service_name));
        tasks.retain(is_task);
        asked_task = Some(task);
    } else {
        match services_of(name) {
            Err(error) if error.is(Code::NotFound) => views.retain(|view| is_in_files(view, name)),
            other => views = other?,
        }
    }
    if views.is_empty() {
        return Ok(Vec::new());
    }
    let list = problems::of_cluster(client, false)?;
    let mut reports = Vec::new();
    for view in &views {
        let Some(service) = &view.service else {
            continue;
        };
        let own: Vec<&Task> = tasks
            .iter()
            .filter_map(|view| view.task.as_ref())
            .filter(|task| task.service_id == service.id)
            .collect();
        let subject = Subject::Service(Object::new(&service.id, &service.spec.name));
        let mut report = Report::of(subject, &list);
        report.title += &format!(": {}", replicas(view, service));
        for site in Site::served(&service.spec) {
            let mut note = last_answer(&site.name(), &view.sites);
            if let Some(usual) = service.usual_pages.get(&site.name()) {
                note += &format!("; it usually {}", description(usual.page));
            }
            report
                .entries
                .push(Problem::new(report.subject.clone(), Kind::Detail, note));
        }
        let stack = service.spec.labels.get(STACK_LABEL);
        report.application = Some(stack.unwrap_or(&service.spec.name).clone());
        let telling = telling_task(&own);
        if let (Some(asked), Some(newest)) = (&asked_task, own.first()) {
            let state = current(newest, "", asked.node_is_down, Timestamp::now());
            report.title = format!("task {}: {state}", asked.name);
            if let Some(failed) = telling.filter(|task| has_failed(task)) {
                let cause = format!("its last failure: {}", failed.status.error);
                report
                    .entries
                    .push(Problem::new(report.subject.clone(), Kind::Detail, cause));
            }
        }
        if let Some(host) = host {
            report
                .entries
                .extend(own.iter().flat_map(|task| of_local_container(host, task)));
        }
        if let Some(task) = telling.filter(|_| !report.is_well()) {
            report.log = log_of(client, &task.id);
        }
        reports.push(report);
    }
    Ok(reports)
}

/// Continues the words "the front page".
fn description(page: Page) -> String {
    if page.is_installer {
        "shows an installer".to_owned()
    } else {
        format!("has status {}", page.status)
    }
}

/// Says when the front page of a site has last answered a probe.
fn last_answer(site: &str, probed: &[SiteState]) -> String {
    let state = probed.iter().find(|state| state.site == site);
    let answered_at = state
        .and_then(|state| state.answered_ms)
        .map(spec::Timestamp::from_millis);
    match (state, answered_at) {
        (None, _) => format!("the front page of {site} is not being probed"),
        (Some(_), None) => format!("the front page of {site} has not answered yet"),
        (Some(_), Some(time)) => {
            format!("the front page of {site} last answered {} ago", age(time))
        }
    }
}

/// Reports on the nodes of this name, and on the cluster as a whole where that has a problem.
pub(super) fn nodes(client: &Client, name: &str) -> Result<Vec<Report>, Failure> {
    let reply = match client.list_nodes(ListNodesRequest {}) {
        // A deploy key sees no nodes.
        Err(error) if error.is(Code::PermissionDenied) => return Ok(Vec::new()),
        other => other?,
    };
    let subjects: Vec<Subject> = reply
        .nodes
        .iter()
        .filter_map(|view| view.node.as_ref())
        .filter(|node| node.description.hostname == name || is_id(&node.id, name))
        .map(|node| Subject::Node(Object::new(&node.id, &node.description.hostname)))
        .collect();
    if subjects.is_empty() {
        return Ok(Vec::new());
    }
    let list = problems::of_cluster(client, true)?;
    let mut reports: Vec<Report> = subjects
        .into_iter()
        .map(|subject| Report::of(subject, &list))
        .collect();
    reports.extend(Some(Report::of(Subject::Cluster, &list)).filter(|report| !report.is_well()));
    Ok(reports)
}

/// Whether a service has this name in the compose files of its stack.
fn is_in_files(view: &ServiceView, name: &str) -> bool {
    view.service.as_ref().is_some_and(|service| {
        let stack = service.spec.labels.get(STACK_LABEL);
        stack.is_some_and(|stack| service.spec.name == model::full_name(stack, name))
    })
}

fn is_spelled(name: &str, typed: &str) -> bool {
    name == typed || model::swarm_name(name) == typed
}

/// IDs are recognized in their short form, as lists show them, or longer.
fn is_id(id: &str, name: &str) -> bool {
    name.len() >= 12 && id.starts_with(name)
}

/// Returns the details of a task's container if that runs on this host, and the problems of its
/// log.
fn of_local_container(host: &HostProblems, task: &Task) -> Vec<Problem> {
    let Some(engine) = host
        .engine
        .as_ref()
        .ok()
        .filter(|_| task.is_live() && task.is_wanted())
    else {
        return Vec::new();
    };
    // Most tasks run on other nodes.
    let Ok(container) = engine.containers().get(&task.status.container_id) else {
        return Vec::new();
    };
    let is_own = |problem: &&Problem| problem.kind == Kind::Log && problem.concerns(container.id());
    let of_log = host.problems.iter().filter(is_own).cloned();
    of_log.chain(checkup::details(engine, &container)).collect()
}

/// Returns the task whose log explains most: the one that has failed last, or else the newest.
/// `tasks` has the newest first.
fn telling_task<'a>(tasks: &[&'a Task]) -> Option<&'a Task> {
    // A failure is history once the slot has another revision.
    let is_outdated = |task: &Task| {
        tasks.iter().any(|other| {
            other.slot == task.slot
                && other.revision != task.revision
                && other.meta.created_at > task.meta.created_at
        })
    };
    let failed = tasks
        .iter()
        .find(|task| has_failed(task) && !is_outdated(task));
    failed.or(tasks.first()).copied()
}

fn has_failed(task: &Task) -> bool {
    matches!(task.status.state(), TaskState::Failed | TaskState::Rejected)
}

/// Returns the last lines of a task's log, or as many as its node sends in time.
fn log_of(client: &Client, task: &str) -> Vec<String> {
    let request = LogsRequest {
        task: task.to_owned(),
        tail: Some(LOG_LINES),
        ..LogsRequest::default()
    };
    let mut log = Vec::new();
    let read = async {
        let mut stream = client.connection().logs(request).await?;
        while let Some(reply) = stream.message().await? {
            reply
                .lines
                .iter()
                .for_each(|line| log.extend_from_slice(&line.data));
        }
        Ok::<(), Status>(())
    };
    let _ = client.run(async { tokio::time::timeout(LOG_TIMEOUT, read).await });
    lines(&log)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_of_a_replaced_revision_is_history() {
        let mut failed = Task::default();
        failed.status.set_state(TaskState::Failed);
        for (revision, expected) in [(0, true), (1, false)] {
            let mut next = Task {
                revision,
                ..Task::default()
            };
            next.meta.created_at = spec::Timestamp::from_millis(1);
            assert_eq!(
                telling_task(&[&next, &failed]).map(has_failed),
                Some(expected)
            );
        }
    }
}
