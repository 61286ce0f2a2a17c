//! Which tasks' logs are requested, including tasks that are created later.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::v1::ArchivedLogs;
use model::{Node, NodeState, Task, TaskState};
use store::{Event, EventObject, View};

use super::Label;

/// Whose logs are wanted, by id.
pub(super) enum LogTarget {
    Task(String),
    Service(String),
    Stack(String),
}

impl LogTarget {
    /// The tasks, by service, slot and age.
    pub(super) fn tasks(&self, view: &View) -> Vec<Arc<Task>> {
        let mut tasks: Vec<Arc<Task>> = match self {
            LogTarget::Task(id) => view.tasks().get(id).cloned().into_iter().collect(),
            LogTarget::Service(id) => view.tasks_of(id).cloned().collect(),
            LogTarget::Stack(id) => view
                .services_of(id)
                .flat_map(|service| view.tasks_of(&service.id).cloned())
                .collect(),
        };
        tasks.sort_by(|one, other| {
            let key = |task: &Task| (task.service_id.clone(), task.slot, task.meta.created_at);
            key(one).cmp(&key(other))
        });
        tasks
    }

    /// The nodes that may have logs of removed tasks, each with what to ask it for.
    pub(super) fn archives(&self, view: &View) -> Vec<(Arc<Node>, ArchivedLogs)> {
        let service_ids: Vec<String> = match self {
            LogTarget::Task(_) => return Vec::new(),
            LogTarget::Service(id) => vec![id.clone()],
            LogTarget::Stack(id) => {
                let deployments = view.deployments_of(id);
                let added = deployments.flat_map(|deployment| &deployment.added_service_ids);
                let ids: BTreeSet<&String> = view
                    .services_of(id)
                    .map(|service| &service.id)
                    .chain(added)
                    .collect();
                ids.into_iter().cloned().collect()
            }
        };
        let nodes = view
            .nodes()
            .iter()
            .filter(|node| !node.pending && node.status.state() != NodeState::Disconnected);
        let request = |node: &Arc<Node>| {
            let known = view.tasks_on(&node.id).filter(|task| has_log(task));
            let archived = ArchivedLogs {
                service_ids: service_ids.clone(),
                except_task_ids: known.map(|task| task.id.clone()).collect(),
            };
            (node.clone(), archived)
        };
        nodes.map(request).collect()
    }

    /// Returns the name of a removed task, which its node has archived in Swarm's spelling. Its
    /// service may be gone too.
    pub(super) fn archived_task_name(&self, view: &View, archived: &str) -> String {
        let stack_id = match self {
            LogTarget::Stack(id) => Some(id),
            LogTarget::Service(id) => view.services().get(id).map(|service| &service.stack_id),
            LogTarget::Task(_) => None,
        };
        let named = stack_id
            .and_then(|id| view.stacks().get(id))
            .and_then(|stack| {
                let own = archived.strip_prefix(&stack.name)?.strip_prefix('_')?;
                Some(model::full_name(&stack.name, own))
            });
        named.unwrap_or_else(|| archived.to_owned())
    }

    /// Whether one of these events concerns such a task. Without events, this is assumed.
    pub(super) fn affected(&self, view: &View, new_events: Option<&[Arc<[Event]>]>) -> bool {
        let Some(new_events) = new_events else {
            return true;
        };
        let mut events = new_events.iter().flat_map(|batch| batch.iter());
        events.any(|event| match (&event.object, self) {
            (EventObject::Task(task), LogTarget::Task(id)) => task.id == *id,
            (EventObject::Task(task), LogTarget::Service(id)) => task.service_id == *id,
            (EventObject::Task(task), LogTarget::Stack(id)) => view
                .services()
                .get(&task.service_id)
                .is_some_and(|service| service.stack_id == *id),
            _ => false,
        })
    }

    /// Whether to skip a task without an error: the log of a node that has left or was removed is
    /// gone. If the task itself was requested, this is an error.
    pub(super) fn passes_over(&self, view: &View, task: &Task) -> bool {
        let node = view.nodes().get(&task.node_id);
        let has_left = |node: &Arc<Node>| node.status.state() == NodeState::Disconnected;
        !matches!(self, LogTarget::Task(_)) && node.is_none_or(has_left)
    }

    /// Whether nothing more will be printed: the target is gone, or is a single task that has
    /// ended.
    pub(super) fn is_over(&self, view: &View) -> bool {
        match self {
            LogTarget::Task(id) => view
                .tasks()
                .get(id)
                .is_none_or(|task| task.status.state().is_final()),
            LogTarget::Service(id) => view.services().get(id).is_none(),
            LogTarget::Stack(id) => view.stacks().get(id).is_none(),
        }
    }
}

/// Whether a task may have printed something. A container that isn't running yet has no log that
/// could be followed.
pub(super) fn has_log(task: &Task) -> bool {
    let state = task.status.state();
    let printed = if state.is_final() {
        !task.status.container_id.is_empty()
    } else {
        state >= TaskState::Starting
    };
    !task.node_id.is_empty() && printed
}

/// How lines of a task are labelled.
pub(super) fn label(view: &View, task: &Task) -> Label {
    let service = view.services().get(&task.service_id);
    let service = service.map_or(task.service_id.as_str(), |service| &service.spec.name);
    let node = view.nodes().get(&task.node_id);
    Label {
        task_id: task.id.clone(),
        task_name: task.name(service),
        node_name: node.map_or_else(
            || task.node_id.clone(),
            |node| node.description.hostname.clone(),
        ),
    }
}
