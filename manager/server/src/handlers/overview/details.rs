//! The details of one node, stack, build, service or task.

use std::cmp::Reverse;

use api::overview::Subject;
use api::v1::{DeploymentSummary, Details, Fact, Link, PeerPath, SubjectRef};
use model::following::Follower;
use model::{Build, Health, Node, Service, Stack, Task};
use orchestrator::status::ServiceStatus;
use spec::Timestamp;
use store::View;
use tonic::Status;

use super::summaries::ports;
use super::tasks::{slot_of, summary};
use crate::clock::now;
use crate::handlers::problems::Problems;
use crate::handlers::problems::status_of;
use crate::handlers::{history, paths};
use crate::manager::Manager;
use crate::node_requests::exec::health_results;

/// The maximum number of tasks, and of ended ones, in the details of a service. Those that don't
/// run yet come first.
const MAX_TASKS: usize = 10;

/// How many lines of a running build its stack shows.
const LOG_TAIL: usize = 6;

/// Who is to see the details.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// An administrator, or a key that may deploy.
    Operator,
    /// A read-only key, which sees nothing that a variable may have filled.
    Reader,
}

/// Fails with `NOT_FOUND` if the subject no longer exists.
pub(crate) async fn details(
    manager: &Manager,
    request: SubjectRef,
    audience: Audience,
) -> Result<Details, Status> {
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
        Subject::Stack(name) => {
            let stack = view.stacks().named(name).ok_or_else(|| gone("stack"))?;
            let mut history = history::summaries(manager, &view, name);
            for summary in &mut history {
                match audience {
                    Audience::Operator => add_changes_and_log(&view, stack, summary),
                    Audience::Reader => summary.build_id.clear(),
                }
            }
            Details {
                history,
                ..of_stack(&view, stack)
            }
        }
        Subject::Build(id) => of_build(view.builds().get(id).ok_or_else(|| gone("build"))?),
        Subject::Service(id) => {
            let service = view.services().get(id).ok_or_else(|| gone("service"))?;
            let status = status_of(&view, service, now(), &Problems::of(&view, manager));
            of_service(&view, service, &status, audience, now())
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
                && audience == Audience::Operator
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
    let mut details = Details {
        title: stack.name.clone(),
        links: services
            .into_iter()
            .map(|service| service_link(service))
            .collect(),
        ..Details::default()
    };

    let followers = view.following().map(|all| &all.followers);
    let Some((all, own)) = followers.and_then(|all| Some((all, all.get(&stack.name)?))) else {
        return details;
    };
    details.facts = follower_facts(own);

    // The previews of an application are those of the same files.
    let is_preview = |name: &str, other: &Follower| {
        own.preview.is_none()
            && other.preview.is_some()
            && other.spec.repository == own.spec.repository
            && other.spec.directory == own.spec.directory
            && view.stacks().named(name).is_some()
    };
    for (name, preview) in all.iter().filter(|(name, other)| is_preview(name, other)) {
        let label = format!("Preview of {}", preview.spec.short_reference());
        details
            .links
            .push(Link::new(Subject::Stack(name.clone()), label));
    }
    details
}

fn follower_facts(follower: &Follower) -> Vec<Fact> {
    let spec = &follower.spec;
    let paused = if follower.paused { " (paused)" } else { "" };
    let host = follower
        .preview
        .as_ref()
        .and_then(|preview| preview.host.as_deref());

    let mut facts = vec![
        Fact::new("Follows", format!("{}{paused}", spec.short_reference())),
        Fact::new("Repository", &spec.repository),
        Fact::new("Directory", &spec.directory),
        Fact::new("Preview at", host.unwrap_or_default()),
    ];
    facts.extend(follower.outage.iter().map(|outage| {
        Fact::at(
            "Problem",
            "the repository can't be read",
            outage.since.as_millis(),
        )
    }));
    facts
}

fn add_changes_and_log(view: &View, stack: &Stack, summary: &mut DeploymentSummary) {
    let services = |number| {
        let deployment = view
            .deployments()
            .get(&model::Deployment::id_of(&stack.id, number));
        deployment.map(|deployment| deployment.spec.services.as_slice())
    };
    let before = match summary.number {
        0 => None,
        1 => Some(&[][..]),
        number => services(number - 1),
    };
    if let Some((before, after)) = before.zip(services(summary.number)) {
        summary.details = orchestrator::stack::changes(before, after);
    }

    let build = view.builds().get(&summary.build_id);
    if let Some(running) = build.filter(|build| build.ended_at.is_none()) {
        let lines: Vec<&str> = running.log.lines().collect();
        summary.log_tail = lines[lines.len().saturating_sub(LOG_TAIL)..].join("\n");
    }
}

fn of_build(build: &Build) -> Details {
    let started_ms = build.meta.created_at.as_millis();
    let result = match (build.ended_at, &build.error) {
        (None, _) => Fact::at("Result", "running", started_ms),
        (Some(_), Some(error)) => Fact::new("Result", format!("failed: {error}")),
        (Some(_), None) => Fact::new("Result", "succeeded"),
    };

    Details {
        title: format!("{:.7} of {}", build.commit, build.stack),
        facts: vec![
            Fact::new("Subject", &build.subject),
            Fact::new("Author", &build.author),
            result,
        ],
        links: vec![Link::new(
            Subject::Stack(build.stack.clone()),
            format!("Stack {}", build.stack),
        )],
        log: build.log.lines().map(str::to_owned).collect(),
        ..Details::default()
    }
}

fn of_service(
    view: &View,
    service: &Service,
    status: &ServiceStatus,
    audience: Audience,
    now: Timestamp,
) -> Details {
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
    if audience == Audience::Operator {
        facts.push(Fact::new("Command", command.join(" ").trim()));
        facts.push(Fact::new(
            "Variables",
            variables.collect::<Vec<_>>().join(", "),
        ));
    }
    facts.extend([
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
    let previous = service
        .previous
        .as_ref()
        .filter(|_| audience == Audience::Operator);
    let last_change =
        previous.map(|previous| orchestrator::service::changes(previous, &service.spec));
    let rollback = previous.map(|previous| orchestrator::service::changes(&service.spec, previous));
    Details {
        title: service.spec.name.clone(),
        facts,
        links: stack_link(view, service).into_iter().chain(tasks).collect(),
        last_change: last_change.unwrap_or_default(),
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
