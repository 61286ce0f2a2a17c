//! Finds objects by ID, name, or the beginning of an ID.

use std::sync::Arc;

use model::{Node, Service, Task};
use orchestrator::endpoints;
use store::{Stored, Table, View};
use tonic::Status;

/// The one object that a word stands for.
pub(crate) fn find<'a, T: Stored>(
    table: &'a Table<T>,
    name_or_id: &str,
) -> Result<&'a Arc<T>, Status> {
    let noun = T::NOUN;
    if name_or_id.is_empty() {
        return Err(Status::invalid_argument(format!("no {noun} given")));
    }
    if let Some(object) = by_name(table, name_or_id) {
        return Ok(object);
    }
    let mut found = table.with_prefix(name_or_id);
    match (found.next(), found.next()) {
        (Some(object), None) => Ok(object),
        (None, _) => Err(Status::not_found(format!(
            "no such {noun}: {name_or_id}; see `{}`",
            listing(noun)
        ))),
        (Some(_), Some(_)) => Err(Status::invalid_argument(format!(
            "{noun} ID {name_or_id} is ambiguous; use more characters"
        ))),
    }
}

/// The service that a word stands for. Its name may be in Swarm's spelling.
pub(crate) fn find_service<'a>(
    view: &'a View,
    name_or_id: &str,
) -> Result<&'a Arc<Service>, Status> {
    match service_by_name(view, name_or_id) {
        Some(service) => Ok(service),
        None => find(view.services(), name_or_id),
    }
}

/// The service whose whole ID that is, or whose name in any spelling.
pub(crate) fn service_by_name<'a>(view: &'a View, name_or_id: &str) -> Option<&'a Arc<Service>> {
    by_name(view.services(), name_or_id).or_else(|| view.service_spelled(name_or_id))
}

/// The object with exactly this name, which a request has just created or changed. Unlike with
/// [`find`], no other object answers because the name is its ID.
pub(crate) fn named<'a, T: Stored>(table: &'a Table<T>, name: &str) -> Result<&'a Arc<T>, Status> {
    let noun = T::NOUN;
    table
        .named(name)
        .ok_or_else(|| Status::not_found(format!("{noun} {name} was removed meanwhile")))
}

/// The object whose name or whole id that is.
pub(crate) fn by_name<'a, T: Stored>(table: &'a Table<T>, name_or_id: &str) -> Option<&'a Arc<T>> {
    table.get(name_or_id).or_else(|| table.named(name_or_id))
}

/// Finds tasks by the name of their slot, or by the name or ID of their container.
pub(crate) fn tasks_named<'a>(view: &'a View, name_or_id: &str) -> Option<Vec<&'a Arc<Task>>> {
    tasks_in_slot(view, name_or_id).or_else(|| tasks_of_container(view, name_or_id))
}

/// The tasks of the container that `compose ps` lists by this name or ID; `None` unless these are
/// tasks of exactly one service.
fn tasks_of_container<'a>(view: &'a View, name_or_id: &str) -> Option<Vec<&'a Arc<Task>>> {
    const SHORT_ID: usize = 12;

    let is_it = |task: &&Arc<Task>| {
        let service = view.services().get(&task.service_id);
        let name = service.and_then(|service| endpoints::container_name(view, service, task));
        name.as_deref() == Some(name_or_id)
            || (name_or_id.len() >= SHORT_ID && task.status.container_id.starts_with(name_or_id))
    };
    let tasks: Vec<_> = view.tasks().iter().filter(is_it).collect();

    let service_id = &tasks.first()?.service_id;
    let is_unique = tasks.iter().all(|task| task.service_id == *service_id);
    is_unique.then_some(tasks)
}

/// The tasks called `web.2`, or `web.<node>` for global services; `None` if there is no such
/// service.
fn tasks_in_slot<'a>(view: &'a View, name_or_id: &str) -> Option<Vec<&'a Arc<Task>>> {
    let (service, place) = name_or_id.rsplit_once('.')?;
    let service = view.service_spelled(service)?;
    let is_it = |task: &&Arc<Task>| {
        let node = view.nodes().get(&task.node_id);
        let host = node.map_or("", |node| node.description.hostname.as_str());
        match task.slot {
            0 => task.node_id == place || host == place,
            slot => place.parse() == Ok(slot),
        }
    };
    Some(view.tasks_of(&service.id).filter(is_it).collect())
}

fn listing(noun: &str) -> String {
    match noun {
        "task" => "minictl service ps".to_owned(),
        noun => format!("minictl {noun} ls"),
    }
}

/// Finds a node by ID, by a unique name, or by the beginning of its ID.
pub(crate) fn find_node<'a>(view: &'a View, name_or_id: &str) -> Result<&'a Arc<Node>, Status> {
    if name_or_id.is_empty() {
        return Err(Status::invalid_argument("no node given"));
    }
    if let Some(node) = view.nodes().get(name_or_id) {
        return Ok(node);
    }
    let is_named = |node: &&Arc<Node>| node.description.hostname == name_or_id;
    let mut found: Vec<_> = view.nodes().iter().filter(is_named).collect();
    // A node chooses its own name, so a name must not hide another node's short ID. One or two
    // letters match IDs by chance.
    if found.is_empty() || name_or_id.len() > 2 {
        let by_id = view.nodes().with_prefix(name_or_id);
        found.extend(by_id.filter(|node| !is_named(node)));
    }
    match found.as_slice() {
        [node] => Ok(*node),
        [] => Err(Status::not_found(format!(
            "no such node: {name_or_id}; see `minictl node ls`"
        ))),
        several => {
            let ids: Vec<String> = several
                .iter()
                .map(|node| format!("{} ({})", node.id, node.status.state()))
                .collect();
            Err(Status::invalid_argument(format!(
                "`{name_or_id}` is ambiguous: {}; use a node ID",
                ids.join(", ")
            )))
        }
    }
}

#[cfg(test)]
mod tests {
    use model::{Service, Task};
    use store::{Change, State, Transaction, View};

    use super::{find, tasks_named};

    fn view() -> View {
        let service = |id: &str, name: &str| {
            let mut service = Service {
                id: id.to_owned(),
                ..Service::default()
            };
            service.spec.name = name.to_owned();
            Change::create(service)
        };
        let task = |id: &str, service: &str, slot: u64, node: &str| {
            Change::create(Task {
                id: id.to_owned(),
                service_id: service.to_owned(),
                slot,
                node_id: node.to_owned(),
                ..Task::default()
            })
        };
        let mut state = State::default();
        state.advance(1, 1);
        let applied = state.apply(Transaction {
            changes: vec![
                service("abc1", "web"),
                service("abc2", "blog_web"),
                service("def", "abc"),
                task("t1", "abc1", 1, "n1"),
                task("t2", "abc1", 2, "n1"),
                task("g1", "abc2", 0, "n1"),
            ],
            ..Transaction::default()
        });
        assert_eq!(applied.reply.refusal, None);
        state
    }

    #[test]
    fn a_word_stands_for_one_object_or_says_why_not() {
        let view = view();
        let found = |name_or_id: &str| match find(view.services(), name_or_id) {
            Ok(service) => service.id.clone(),
            Err(status) => status.message().to_owned(),
        };
        let table = [
            ("web", "abc1"),
            ("abc2", "abc2"),
            ("abc", "def"),
            ("de", "def"),
            ("ab", "service ID ab is ambiguous; use more characters"),
            ("x", "no such service: x; see `minictl service ls`"),
            ("", "no service given"),
        ];
        for (name_or_id, expected) in table {
            assert_eq!(found(name_or_id), expected, "{name_or_id}");
        }
    }

    #[test]
    fn a_task_has_a_name() {
        let view = view();
        let table = [
            ("web.2", Some("t2")),
            ("web.3", Some("")),
            ("blog_web.n1", Some("g1")),
            ("none.1", None),
            ("web", None),
        ];
        for (name_or_id, expected) in table {
            let found = tasks_named(&view, name_or_id).map(|tasks| {
                let ids: Vec<_> = tasks.iter().map(|task| task.id.as_str()).collect();
                ids.join(" ")
            });
            assert_eq!(found.as_deref(), expected, "{name_or_id}");
        }
    }
}
