//! The details of one node, stack, service or task.

use std::cmp::Reverse;

use api::overview::Subject;
use api::v1::{DeploymentDiff, Details, Fact, Link, PeerPath, SubjectRef};
use model::{Health, Node, Service, Stack, Task};
use orchestrator::status::ServiceStatus;
use spec::Timestamp;
use store::View;
use tonic::Status;

use super::summaries::ports;
use super::tasks::{slot_of, summary};
use crate::clock::now;
use crate::handlers::paths;
use crate::handlers::problems::Problems;
use crate::handlers::problems::status_of;
use crate::manager::Manager;
use crate::node_requests::exec::health_results;

/// The maximum number of tasks, and of ended ones, in the details of a service. Those that don't
/// run yet come first.
const MAX_TASKS: usize = 10;

/// Fails with `NOT_FOUND` if the subject no longer exists.
pub(crate) async fn details(manager: &Manager, request: SubjectRef) -> Result<Details, Status> {
    let subject = request
        .subject
        .ok_or_else(|| Status::invalid_argument("no subject given"))?;
    let view = manager.read().await?;
    let gone = |noun| Status::not_found(format!("this {noun} no longer exists"));
    let mut details = match &subject {
        Subject::Node(id) => {
            let node = view.nodes().get(id).ok_or_else(|| gone("node"))?;
            let measured = manager.dispatcher().measurements();
            of_node(node, &paths::of_node(&view, &measured, node))
        }
        Subject::Stack(name) => of_stack(
            &view,
            view.stacks().named(name).ok_or_else(|| gone("stack"))?,
        ),
        Subject::Service(id) => {
            let service = view.services().get(id).ok_or_else(|| gone("service"))?;
            let status = status_of(&view, service, now(), &Problems::of(&view, manager));
            of_service(&view, service, &status, now())
        }
        Subject::Site(_) | Subject::Volume(_) => {
            return Err(Status::invalid_argument(
                "sites and volumes have no details here",
            ));
        }
        Subject::Task(id) => {
            let task = view.tasks().get(id).ok_or_else(|| gone("task"))?;
            let service = view
                .services()
                .get(&task.service_id)
                .ok_or_else(|| gone("task"))?;
            let mut details = of_task(&view, service, task, now());
            if task.is_live()
                && task.status.health() != Health::Unprobed
                && let Some(node) = view.nodes().get(&task.node_id)
            {
                details.health = health_results(manager, node, task)
                    .await
                    .unwrap_or_default();
            }
            details
        }
    };
    details.facts.retain(|fact| !fact.value.is_empty());
    Ok(details)
}

fn of_node(node: &Node, paths: &[PeerPath]) -> Details {
    let description = &node.description;
    let labels = node
        .spec
        .labels
        .iter()
        .map(|(key, value)| format!("{key}={value}"));
    Details {
        title: description.hostname.clone(),
        facts: vec![
            Fact::new("State", node.status.state()),
            Fact::new("Role", node.spec.role_name()),
            Fact::new("Availability", node.spec.availability()),
            Fact::new("Address", &node.status.address),
            Fact::new("Round trips", api::paths::round_trips(paths)),
            Fact::new("Labels", labels.collect::<Vec<_>>().join(", ")),
            Fact::new("Version", &description.version),
            Fact::new("Kernel", &description.kernel),
            Fact::new("CPUs", description.resources.nano_cpus / 1_000_000_000),
        ],
        ..Details::default()
    }
}

fn of_stack(view: &View, stack: &Stack) -> Details {
    let mut services: Vec<_> = view.services_of(&stack.id).collect();
    services.sort_by_key(|service| &service.spec.name);
    let mut deployments: Vec<_> = view.deployments_of(&stack.id).collect();
    deployments.sort_by_key(|deployment| Reverse(deployment.number));
    let diffs = deployments.iter().enumerate().map(|(index, deployment)| {
        let changes = |before| orchestrator::stack::changes(before, &deployment.spec.services);
        DeploymentDiff {
            title: format!("Deployment {} ({})", deployment.number, deployment.reason),
            at_ms: deployment.meta.created_at.as_millis(),
            changes: match deployments.get(index + 1) {
                Some(before) if before.number + 1 == deployment.number => {
                    changes(&before.spec.services)
                }
                None if deployment.number == 1 => changes(&[]),
                _ => vec!["earlier deployments are no longer kept".to_owned()],
            },
        }
    });
    Details {
        title: stack.name.clone(),
        facts: vec![Fact::new("Deployment", stack.deployment)],
        links: services
            .into_iter()
            .map(|service| service_link(service))
            .collect(),
        deployments: diffs.collect(),
        ..Details::default()
    }
}

fn of_service(view: &View, service: &Service, status: &ServiceStatus, now: Timestamp) -> Details {
    let mut facts = vec![
        Fact::new(
            "Tasks",
            if service.spec.is_job() {
                format!("{} of {} completed", status.completed, status.wanted)
            } else {
                format!("{} of {} running", status.running, status.wanted)
            },
        ),
        Fact::new("Image", without_digest(&service.spec.task.container.image)),
    ];
    let container = &service.spec.task.container;
    let command =
        [&container.entrypoint, &container.command].map(orchestrator::service::command_line);
    let mounts = container
        .mounts
        .iter()
        .map(|mount| format!("{}:{}", mount.source, mount.target));
    // Only names: a value may be secret whatever its name is, such as a URL with a password.
    let variables = container
        .env
        .iter()
        .filter_map(|variable| variable.split('=').next());
    facts.extend([
        Fact::new("Command", command.join(" ").trim()),
        Fact::new("Variables", variables.collect::<Vec<_>>().join(", ")),
        Fact::new(
            "Resources",
            orchestrator::service::resources(&service.spec.task.resources),
        ),
        Fact::new("Ports", ports(service)),
        Fact::new("Mounts", mounts.collect::<Vec<_>>().join(", ")),
        Fact::new(
            "Constraints",
            service.spec.task.placement.constraints.join(", "),
        ),
        Fact::new("Revision", service.revision),
    ]);
    facts.extend(
        status
            .reasons
            .iter()
            .map(|reason| Fact::new("Status", reason)),
    );

    let (mut ended, mut open): (Vec<_>, Vec<_>) = view
        .tasks_of(&service.id)
        .partition(|task| task.status.state().is_final());
    open.sort_by_key(|task| (task.status.state(), task.slot));
    ended.sort_by_key(|task| Reverse(task.status.at));
    let tasks = open
        .into_iter()
        .take(MAX_TASKS)
        .chain(ended.into_iter().take(MAX_TASKS));
    let tasks = tasks.map(|task| task_link("Task", view, service, task, now));
    let last_change = service.previous.as_ref().map(|previous| DeploymentDiff {
        title: "Last change".to_owned(),
        at_ms: 0,
        changes: orchestrator::service::changes(previous, &service.spec),
    });
    let rollback = service
        .previous
        .as_ref()
        .map(|previous| orchestrator::service::changes(&service.spec, previous));
    Details {
        title: service.spec.name.clone(),
        facts,
        links: stack_link(view, service).into_iter().chain(tasks).collect(),
        deployments: last_change.into_iter().collect(),
        rollback: rollback.unwrap_or_default(),
        ..Details::default()
    }
}

fn of_task(view: &View, service: &Service, task: &Task, now: Timestamp) -> Details {
    let summary = summary(view, service, task, now);
    let status = &task.status;
    let revision = view.revision(&task.service_id, task.revision);
    let addresses = status
        .addresses
        .iter()
        .map(|address| format!("{} ({})", address.address, address.network));
    let mut facts = vec![
        Fact::at("State", summary.phase().name(), summary.since_ms),
        Fact::new("Reason", &summary.detail),
    ];
    if task.reason != summary.detail {
        facts.push(Fact::new("Stopped because", &task.reason));
    }
    facts.extend(status.exit_code.map(|code| Fact::new("Exit code", code)));
    if task.is_live() && status.health() != Health::Unprobed {
        facts.push(Fact::new("Health", status.health()));
    }
    facts.extend(
        revision.map(|revision| Fact::new("Image", without_digest(&revision.task.container.image))),
    );
    facts.push(Fact::new(
        "Addresses",
        addresses.collect::<Vec<_>>().join(", "),
    ));
    facts.push(Fact::new("ID", &task.id));
    let node = view.nodes().get(&task.node_id);
    let node = node.map(|node| {
        Link::new(
            Subject::Node(node.id.clone()),
            format!("Node {}", node.description.hostname),
        )
    });
    let earlier = view.tasks_of(&service.id).filter(|other| {
        slot_of(other) == slot_of(task) && other.meta.created_at < task.meta.created_at
    });
    let previous = earlier
        .max_by_key(|other| other.meta.created_at)
        .map(|previous| task_link("Previous task", view, service, previous, now));
    let links = [
        Some(service_link(service)),
        stack_link(view, service),
        node,
        previous,
    ];
    Details {
        title: summary.name,
        facts,
        links: links.into_iter().flatten().collect(),
        ..Details::default()
    }
}

/// `Task web.1 on node2, failed: exit code 3`, with the time at which that began.
fn task_link(noun: &str, view: &View, service: &Service, task: &Task, now: Timestamp) -> Link {
    let node = view
        .nodes()
        .get(&task.node_id)
        .map(|node| format!(" on {}", node.description.hostname));
    let task = summary(view, service, task, now);
    let label = format!(
        "{noun} {}{}, {}: {}",
        task.name,
        node.unwrap_or_default(),
        task.phase().name(),
        task.detail
    );
    Link {
        at_ms: task.since_ms,
        ..Link::new(
            Subject::Task(task.id),
            label.trim_end_matches(": ").to_owned(),
        )
    }
}

fn service_link(service: &Service) -> Link {
    Link::new(
        Subject::Service(service.id.clone()),
        format!("Service {}", service.spec.name),
    )
}

fn stack_link(view: &View, service: &Service) -> Option<Link> {
    let name = &view.stacks().get(&service.stack_id)?.name;
    Some(Link::new(
        Subject::Stack(name.clone()),
        format!("Stack {name}"),
    ))
}

fn without_digest(image: &str) -> &str {
    image.split_once('@').map_or(image, |(name, _)| name)
}
