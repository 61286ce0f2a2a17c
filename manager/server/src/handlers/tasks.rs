//! What people ask of tasks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use api::v1::{GetTaskRequest, ListTasksReply, ListTasksRequest, TaskView};
use model::{NodeState, Task};
use orchestrator::{data, endpoints, status};
use spec::Timestamp;
use store::View;
use tonic::Status;

use super::find::{self, find, find_node, find_service};
use super::strip;
use crate::clock::now;
use crate::manager::Manager;

pub(crate) async fn list(
    manager: &Manager,
    request: &ListTasksRequest,
) -> Result<ListTasksReply, Status> {
    let view = manager.read().await?;
    let (now, instant) = (now(), Instant::now());
    let chosen = choose(&view, request)?;
    let mut tasks: Vec<TaskView> = chosen.iter().map(|task| show(&view, task, now)).collect();
    let in_use: BTreeSet<(&str, u64)> = chosen
        .iter()
        .map(|task| (task.service_id.as_str(), task.revision))
        .collect();
    let revisions = in_use
        .into_iter()
        .filter_map(|(service, number)| view.revision(service, number))
        .map(|revision| strip::revision(revision))
        .collect();
    // The lock is only held for this, because heartbeats need it too.
    let usages = manager.dispatcher().usages();
    for (shown, task) in tasks.iter_mut().zip(chosen) {
        shown.usage = usages.of_task(&task.id, instant);
    }
    drop(usages);
    Ok(ListTasksReply {
        tasks,
        version: view.version(),
        revisions,
    })
}

pub(crate) async fn get(manager: &Manager, request: &GetTaskRequest) -> Result<TaskView, Status> {
    let view = manager.read().await?;
    Ok(show(&view, find_task(&view, &request.task)?, now()))
}

/// Finds a task by ID or name. If a slot has several tasks, this is the one that should run, or the
/// newest.
pub(super) fn find_task<'a>(view: &'a View, name_or_id: &str) -> Result<&'a Arc<Task>, Status> {
    let named = find::tasks_named(view, name_or_id).into_iter().flatten();
    let matters = named.max_by_key(|task| (task.is_wanted(), task.meta.created_at));
    matters.map_or_else(|| find(view.tasks(), name_or_id), Ok)
}

/// The tasks that match all filters.
fn choose<'a>(view: &'a View, request: &ListTasksRequest) -> Result<Vec<&'a Arc<Task>>, Status> {
    let service = named(&request.service, |name_or_id| {
        Ok(find_service(view, name_or_id)?.id.as_str())
    })?;
    let stack = named(&request.stack, |name_or_id| {
        Ok(find(view.stacks(), name_or_id)?.id.as_str())
    })?;
    let node = named(&request.node, |name_or_id| {
        Ok(find_node(view, name_or_id)?.id.as_str())
    })?;
    let in_stack = |task: &Task, stack: &str| {
        let service = view.services().get(&task.service_id);
        service.is_some_and(|service| service.stack_id == stack)
    };
    let fits = |task: &&Arc<Task>| {
        service.is_none_or(|id| task.service_id == id)
            && node.is_none_or(|id| task.node_id == id)
            && stack.is_none_or(|id| in_stack(task, id))
    };
    Ok(match (service, node, stack) {
        (Some(service), ..) => view.tasks_of(service).filter(fits).collect(),
        (None, Some(node), _) => view.tasks_on(node).filter(fits).collect(),
        (None, None, Some(stack)) => view
            .services_of(stack)
            .flat_map(|service| view.tasks_of(&service.id))
            .collect(),
        (None, None, None) => view.tasks().iter().collect(),
    })
}

fn named<'a>(
    name_or_id: &str,
    find: impl FnOnce(&str) -> Result<&'a str, Status>,
) -> Result<Option<&'a str>, Status> {
    (!name_or_id.is_empty())
        .then(|| find(name_or_id))
        .transpose()
}

fn show(view: &View, task: &Task, now: Timestamp) -> TaskView {
    let service = view.services().get(&task.service_id);
    let revision = view.revision(&task.service_id, task.revision);
    let service_name = match (service, revision) {
        (Some(service), _) => service.spec.name.clone(),
        (None, Some(revision)) => revision.service_name.clone(),
        (None, None) => task.service_id.clone(),
    };
    let node = view.nodes().get(&task.node_id);
    TaskView {
        name: task.name(&service_name),
        service_name,
        container_name: service
            .and_then(|service| endpoints::container_name(view, service, task))
            .unwrap_or_default(),
        image: revision.map_or_else(String::new, |revision| {
            revision.task.container.image.clone()
        }),
        node_name: node.map_or_else(
            || task.node_id.clone(),
            |node| node.description.hostname.clone(),
        ),
        waiting: status::waiting(view, task, now),
        has_lasted: status::has_lasted(view, task, now),
        advice: data::wait_of(view, task)
            .map(|wait| wait.advice)
            .unwrap_or_default(),
        usage: None,
        node_is_down: node.is_some_and(|node| node.status.state() == NodeState::Down),
        task: Some(task.clone()),
    }
}

#[cfg(test)]
mod tests {
    use api::v1::ListTasksRequest;
    use model::{Node, Service, Stack, Task};
    use store::{Change, State, Transaction};

    use super::choose;

    #[test]
    fn tasks_are_chosen_by_everything_that_is_given() {
        let mut state = State::default();
        state.advance(1, 1);
        let service = |id: &str, stack: &str| {
            let mut service = Service {
                id: id.to_owned(),
                stack_id: stack.to_owned(),
                ..Service::default()
            };
            service.spec.name = format!("{id}-name");
            Change::create(service)
        };
        let task = |id: &str, service: &str, node: &str| {
            Change::create(Task {
                id: id.to_owned(),
                service_id: service.to_owned(),
                node_id: node.to_owned(),
                ..Task::default()
            })
        };
        let node = |id: &str| {
            Change::create(Node {
                id: id.to_owned(),
                ..Node::default()
            })
        };
        let changes = vec![
            Change::create(Stack {
                id: "s".to_owned(),
                name: "blog".to_owned(),
                ..Stack::default()
            }),
            service("web", "s"),
            service("db", "s"),
            service("lone", ""),
            node("n1"),
            node("n2"),
            task("w1", "web", "n1"),
            task("w2", "web", "n2"),
            task("d1", "db", "n1"),
            task("l1", "lone", "n1"),
        ];
        let applied = state.apply(Transaction {
            changes,
            ..Transaction::default()
        });
        assert_eq!(applied.reply.refusal, None);
        let table = [
            ("", "", "", "d1 l1 w1 w2"),
            ("n1", "", "", "d1 l1 w1"),
            ("", "web-name", "", "w1 w2"),
            ("", "", "blog", "d1 w1 w2"),
            ("n1", "", "blog", "d1 w1"),
            ("n2", "web", "blog", "w2"),
            ("n2", "lone", "blog", ""),
        ];
        for (node, service, stack, expected) in table {
            let request = ListTasksRequest {
                node: node.to_owned(),
                service: service.to_owned(),
                stack: stack.to_owned(),
            };
            let chosen = choose(&state, &request).expect("tasks");
            let mut ids: Vec<_> = chosen.iter().map(|task| task.id.as_str()).collect();
            ids.sort_unstable();
            assert_eq!(ids.join(" "), expected, "{request:?}");
        }
    }
}
