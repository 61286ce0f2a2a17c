//! Tasks.

use api::v1::TaskView;
use model::{Reason, Revision, Service, ServiceMode, Task, TaskState};
use serde_json::{Value, json};
use spec::filter::has_label;

use crate::names::{Names, with_prefix};
use crate::object::{object, some, time, without_nulls};
use crate::{network, spec as translate};

/// `docker service create` and `update` show the progress of the tasks that are `_up-to-date`.
pub const FILTERS: &[&str] = &[
    "id",
    "name",
    "service",
    "node",
    "label",
    "desired-state",
    "runtime",
    "_up-to-date",
];

/// A task with the objects that it belongs to.
pub struct Entry<'a> {
    /// The task itself.
    pub task: &'a Task,
    /// Its name, and why it waits.
    pub view: &'a TaskView,
    /// The service that the task belongs to.
    pub service: &'a Service,
    /// `None` if the managers no longer have it.
    pub revision: Option<&'a Revision>,
}

impl Entry<'_> {
    /// Whether one of [`FILTERS`] holds. Services and nodes are given by ID.
    pub fn matches(&self, key: &str, value: &str) -> bool {
        let task = self.task;
        match key {
            "service" => task.service_id == value,
            "node" => task.node_id == value,
            "label" => has_label(&self.service.spec.labels, value),
            "_up-to-date" => task.revision == self.service.revision,
            _ => matches(task, self.view, key, value),
        }
    }

    /// Returns the task in Docker's form, without registry credentials.
    pub fn show(&self, names: &Names) -> Value {
        let task = self.task;
        let slot = match self.service.spec.mode {
            // Docker counts the slots of a job from 0, and its progress display depends on that.
            Some(ServiceMode::ReplicatedJob(_)) => task.slot.saturating_sub(1),
            _ => task.slot,
        };
        let spec = match self.revision {
            Some(revision) => translate::show_task(&revision.task, names),
            None => json!({ "ContainerSpec": {} }),
        };
        let attachments = task.status.addresses.iter().filter_map(|address| {
            let network = names.network(&address.network)?;
            Some(json!({
                "Network": network::show_attached(network),
                "Addresses": [with_prefix(&address.address, network)],
            }))
        });
        let fields = json!({
            "Labels": {},
            "Spec": spec,
            "ServiceID": task.service_id,
            "Slot": some(slot),
            "NodeID": some(task.node_id.as_str()),
            "Status": self.show_status(),
            "DesiredState": desired_state(task).to_string(),
            "NetworksAttachments": some(attachments.collect::<Vec<_>>()),
            "JobIteration": some(task.job_iteration).map(|index| json!({ "Index": index })),
        });
        object(&task.id, &task.meta, fields)
    }

    fn show_status(&self) -> Value {
        let status = &self.task.status;
        let container = some(status.container_id.as_str()).map(
            |id| json!({ "ContainerID": id, "PID": 0, "ExitCode": status.exit_code.unwrap_or(0) }),
        );
        let ports: Vec<_> = self.task.ports.iter().map(translate::show_port).collect();
        without_nulls(json!({
            "Timestamp": time(status.at).or(time(self.task.meta.updated_at)),
            "State": status.state().to_string(),
            "Message": status.message,
            // Docker's clients show only this field, so it also says why a task is waiting.
            "Err": some(status.error.clone()).or(self.view.waiting.as_ref().map(Reason::to_string)),
            "ContainerStatus": container,
            "PortStatus": without_nulls(json!({ "Ports": some(ports) })),
        }))
    }
}

/// Whether a filter holds that needs no other object: `id`, `name`, `desired-state` or `runtime`.
pub fn matches(task: &Task, view: &TaskView, key: &str, value: &str) -> bool {
    match key {
        "id" => task.id.starts_with(value),
        "name" => {
            let name = model::swarm_name(&format!("{}.{}", view.name, task.id));
            name.starts_with(&model::swarm_name(value))
        }
        "desired-state" => desired_state(task).to_string().eq_ignore_ascii_case(value),
        _ => value == "container",
    }
}

/// The desired state as Docker has it.
pub fn desired_state(task: &Task) -> TaskState {
    match task.desired_state() {
        // Proxies choose tasks by this state, and must not send new requests to one that is
        // draining.
        TaskState::Running if task.draining_since.is_some() => TaskState::Shutdown,
        TaskState::Running if task.job_iteration > 0 => TaskState::Complete,
        state => state,
    }
}
