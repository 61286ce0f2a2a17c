//! Finds the one cause of several problems.

use std::collections::BTreeSet;

use diagnosis::{Kind, Problem, Subject};
use model::http::Site;
use model::{Health, Node, Service, Stack, TaskState, short_name};
use store::View;

/// Makes the consequences in the list of a cluster a part of their causes.
pub(crate) fn attribute(view: &View, problems: &mut [Problem]) {
    diagnosis::attribute_to_dependencies(problems, |id| lost_dependencies(view, id));
    diagnosis::attribute_to_nodes(problems);
}

/// Makes one problem of all that the list of a node says about its disk. If that takes no more
/// files, it affects the services that have tasks or data there.
pub(super) fn merge_disk_problems(view: &View, node: &Node, problems: &mut [Problem]) {
    let is_of_disk = |problem: &&mut Problem| {
        problem.kind == Kind::Disk && matches!(problem.subject, Subject::Node(_))
    };
    let mut of_disk = problems.iter_mut().filter(is_of_disk);
    let Some(first) = of_disk.next() else {
        return;
    };

    for other in of_disk {
        other.kind = Kind::Detail;
        // A forecast is of no use once it has come true.
        if node.disk_fault().is_none() {
            first.cause += &format!("; {}", other.cause);
        }
    }

    if node.disk_fault().is_some() {
        let mut ids: BTreeSet<&String> = view
            .tasks_on(&node.id)
            .map(|task| &task.service_id)
            .collect();
        // On a single server, any task that is new waits for this node.
        if view.nodes().len() == 1 {
            ids.extend(view.services().iter().map(|service| &service.id));
        }
        first.affects = ids.into_iter().cloned().collect();
    }
}

/// Returns the IDs of the services that one needs, directly or through others, and that have no
/// task that works.
fn lost_dependencies(view: &View, id: &str) -> Vec<String> {
    let mut seen = BTreeSet::from([id]);
    let mut open: Vec<&Service> = view
        .services()
        .get(id)
        .map(AsRef::as_ref)
        .into_iter()
        .collect();
    let mut lost = Vec::new();

    while let Some(service) = open.pop() {
        let Some(stack) = view.stacks().get(&service.stack_id) else {
            continue;
        };
        for other in dependencies(view, service, stack) {
            if !seen.insert(&other.id) {
                continue;
            }
            if !works(view, other) {
                lost.push(other.id.clone());
            }
            open.push(other);
        }
    }
    lost
}

/// Returns the services that one names. A site that names none may have its database in a
/// configuration file, so it is taken to need those that keep data and serve no site.
fn dependencies<'a>(view: &'a View, service: &Service, stack: &Stack) -> Vec<&'a Service> {
    let others = view
        .services_of(&stack.id)
        .map(AsRef::as_ref)
        .filter(|other| other.id != service.id && !other.spec.is_job());
    let (named, mut unnamed): (Vec<&Service>, _) =
        others.partition(|other| names(service, other, &stack.name));
    if !named.is_empty() || !Site::is_served(&service.spec) {
        return named;
    }

    unnamed.retain(|other| {
        other.spec.task.container.written_data().is_some() && !Site::is_served(&other.spec)
    });
    unnamed
}

/// Many files have no `depends_on`, and only name the database in a variable.
fn names(service: &Service, other: &Service, stack: &str) -> bool {
    let names = [&*other.spec.name, short_name(stack, &other.spec.name)];
    let is_separator = |letter: char| !letter.is_ascii_alphanumeric() && !"_-.".contains(letter);

    let mut dependencies = service.spec.depends_on.iter();
    let variables = service.spec.task.container.env.iter();
    let mut words = variables
        .filter_map(|variable| variable.split_once('='))
        .flat_map(|(_, value)| value.split(is_separator));
    dependencies.any(|dependency| names.contains(&&*dependency.service))
        || words.any(|word| names.contains(&word))
}

/// A task that crashes again and again runs in between, but has not lasted.
fn works(view: &View, service: &Service) -> bool {
    view.tasks_of(&service.id).any(|task| {
        task.is_wanted()
            && task.status.state() == TaskState::Running
            && task.status.routable
            && task.status.health() != Health::Unhealthy
            && task.attempt == 0
            && view
                .nodes()
                .get(&task.node_id)
                .is_some_and(|node| node.status.gets_traffic())
    })
}
