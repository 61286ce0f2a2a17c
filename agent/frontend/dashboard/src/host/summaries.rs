//! Describes containers as the leader of a cluster describes tasks. Pure.

use std::collections::BTreeMap;

use api::overview::{Phase, Subject};
use api::v1::{
    Details, Fact, HealthResult, Link, NodeSummary, NodeUsage, Overview, ServiceSummary,
    TaskSummary, VolumeSummary,
};
use diagnosis::Problem;
use engine::{
    COMPOSE_PROJECT_LABEL, COMPOSE_SERVICE_LABEL, Container, HealthStatus, MountKind, State,
    Status, Volume,
};
use recorder::HOST_ID;
use spec::Timestamp;

/// The project and the service of a container. Labels that it only has from its image don't count.
fn compose_names(container: &Container) -> Option<(&String, &String)> {
    let labels = &container.record.spec.container.labels;
    Some((
        labels.get(COMPOSE_PROJECT_LABEL)?,
        labels.get(COMPOSE_SERVICE_LABEL)?,
    ))
}

fn service_id((project, service): (&String, &String)) -> String {
    format!("{project}/{service}")
}

/// The container, and its service and project if it has them.
pub(super) fn subjects(container: &Container) -> impl Iterator<Item = Subject> + use<> {
    let names = compose_names(container);
    let groups = names.map(|names| {
        [
            Subject::Service(service_id(names)),
            Subject::Stack(crate::printable(names.0)),
        ]
    });
    [Subject::Task(container.record.id.clone())]
        .into_iter()
        .chain(groups.into_iter().flatten())
}

pub(super) fn overview(
    hostname: &str,
    usage: Option<NodeUsage>,
    problems: Vec<Problem>,
    containers: &[Container],
    now: Timestamp,
) -> Overview {
    let mut services = BTreeMap::new();
    for container in containers {
        if let Some(names) = compose_names(container) {
            let service = services.entry(names).or_insert_with(|| ServiceSummary {
                id: service_id(names),
                name: names.1.clone(),
                stack: names.0.clone(),
                problem: sentences(&problems, |subject| {
                    subject.id() == Some(&service_id(names))
                }),
                ..ServiceSummary::default()
            });
            service.wanted += 1;
            service.running += u64::from(container.state.status == Status::Running);
        }
    }
    let node = NodeSummary {
        id: HOST_ID.to_owned(),
        name: hostname.to_owned(),
        role: "host".to_owned(),
        reachable: true,
        availability: "active".to_owned(),
        version: sys::VERSION.to_owned(),
        problem: sentences(&problems, |subject| subject.id().is_none()),
        usage,
        ..NodeSummary::default()
    };
    Overview {
        complete: true,
        now_ms: now.as_millis(),
        nodes: vec![node],
        services: services.into_values().collect(),
        tasks: containers
            .iter()
            .map(|container| summary(container, &problems))
            .collect(),
        problems: Some(problems.into_iter().collect()),
        ..Overview::default()
    }
}

/// Summarizes a volume. It has a history of `backups` if these are scheduled.
pub(super) fn volume(volume: &Volume, containers: &[Container]) -> VolumeSummary {
    let mounts_it = |container: &&Container| {
        let mut kinds = container.record.mounts.iter().map(|mount| &mount.kind);
        kinds.any(|kind| matches!(kind, MountKind::Volume { name, .. } if *name == volume.name))
    };
    VolumeSummary {
        // No service or container has a colon in its ID.
        id: format!("volume:{}", volume.name),
        name: volume.name.clone(),
        users: containers
            .iter()
            .filter(mounts_it)
            .map(|user| user.name().to_owned())
            .collect(),
        ..VolumeSummary::default()
    }
}

/// Returns the problems of some subjects that need a person, as one text.
fn sentences(problems: &[Problem], is_wanted: impl Fn(&diagnosis::Subject) -> bool) -> String {
    let wanted = problems
        .iter()
        .filter(|problem| problem.needs_action() && is_wanted(&problem.subject));
    wanted
        .map(Problem::to_string)
        .collect::<Vec<_>>()
        .join("; ")
}

fn summary(container: &Container, problems: &[Problem]) -> TaskSummary {
    let record = &container.record;
    let state = &container.state;
    let is_own =
        |problem: &&Problem| problem.needs_action() && problem.subject.id() == Some(container.id());
    let (phase, detail) = match problems.iter().find(is_own) {
        Some(problem) => (Phase::Failed, problem.cause.clone()),
        None => phase(state),
    };
    let since = state
        .finished_at
        .max(state.started_at)
        .unwrap_or(record.created);
    TaskSummary {
        id: record.id.clone(),
        name: record.name.clone(),
        service: compose_names(container).map(service_id).unwrap_or_default(),
        node: HOST_ID.to_owned(),
        phase: phase.into(),
        detail,
        since_ms: since.as_millisecond(),
        has_process: state.status == Status::Running,
        has_ended: matches!(state.status, Status::Created | Status::Exited),
        ..TaskSummary::default()
    }
}

/// The phase of a container that has no problem.
fn phase(state: &State) -> (Phase, String) {
    match (
        state.status,
        state.health.as_ref().map(|health| health.status),
    ) {
        (Status::Running, Some(HealthStatus::Starting)) => (Phase::Starting, String::new()),
        (Status::Running, Some(HealthStatus::Unhealthy)) => {
            (Phase::Draining, "unhealthy".to_owned())
        }
        (Status::Running, _) => (Phase::Running, String::new()),
        (Status::Paused, _) => (Phase::Waiting, "paused".to_owned()),
        (Status::Restarting, _) => (Phase::Waiting, "waits to restart".to_owned()),
        (Status::Created, _) => (Phase::Stopped, "never started".to_owned()),
        (Status::Exited, _) => match state.exit_code.filter(|_| !state.stopped) {
            None => (Phase::Stopped, String::new()),
            Some(0) => (Phase::Done, String::new()),
            Some(code) => (Phase::Stopped, format!("exit code {code}")),
        },
    }
}

/// The details of a subject with these containers; `None` if it doesn't exist.
pub(super) fn details(
    subject: &Subject,
    containers: &[Container],
    problems: &[Problem],
) -> Option<Details> {
    let group = |title: &String| Details {
        title: title.clone(),
        links: containers
            .iter()
            .map(|container| {
                Link::new(
                    Subject::Task(container.record.id.clone()),
                    format!("Container {}", container.record.name),
                )
            })
            .collect(),
        ..Details::default()
    };
    Some(match subject {
        Subject::Task(_) => of_container(containers.first()?, problems),
        Subject::Stack(_) => group(compose_names(containers.first()?)?.0),
        Subject::Service(_) => group(compose_names(containers.first()?)?.1),
        Subject::Site(_) | Subject::Volume(_) | Subject::Build(_) => return None,
        Subject::Node(_) => Details {
            title: engine::system::name(),
            facts: vec![
                Fact::new(
                    "Cluster",
                    "This host is not a manager. To see a cluster, open the dashboard on one of its managers.",
                ),
                Fact::new("Kernel", engine::system::kernel()),
                Fact::new("CPUs", engine::system::processors()),
            ],
            ..Details::default()
        },
    })
}

fn of_container(container: &Container, problems: &[Problem]) -> Details {
    let record = &container.record;
    let state = &container.state;
    let summary = summary(container, problems);
    let ports = container.published_ports();
    let ports = ports.map(|port| format!("{} -> {}", port.host_port, port.container_port));
    let mut facts = vec![
        Fact::at("State", summary.phase().name(), summary.since_ms),
        Fact::new("Reason", &summary.detail),
        Fact::new("Image", &record.image),
        Fact::new("Ports", ports.collect::<Vec<_>>().join(", ")),
        Fact::new("Restarts", state.restart_count()),
        Fact::new("ID", &record.id),
    ];
    facts.retain(|fact| !fact.value.is_empty());
    let links = compose_names(container)
        .into_iter()
        .flat_map(|(project, service)| {
            let labels = [format!("Service {service}"), format!("Project {project}")];
            subjects(container)
                .skip(1)
                .zip(labels)
                .map(|(to, label)| Link::new(to, label))
        });
    let checks = state.health.iter().flat_map(|health| &health.log);
    let health = checks.map(|check| HealthResult {
        at_ms: check.end.as_millisecond(),
        exit_code: check.exit_code,
        output: check.output.clone(),
    });
    Details {
        title: summary.name,
        facts,
        links: links.collect(),
        health: health.collect(),
        ..Details::default()
    }
}
