//! `/tasks`.

use std::collections::BTreeMap;

use api::v1::{GetNodeRequest, GetTaskRequest, ListTasksRequest, TaskView};
use http::Method;
use model::{Revision, Service, ServiceMode, Task, TaskState};
use serde_json::{Value, json};
use spec::filter::{Filter, has_label, passes};

use super::managers::{Managers, ask};
use super::names::{Names, with_prefix};
use super::object::{object, some, time, without_nulls};
use super::{networks, services, spec as translate};
use crate::error::{ApiError, Result};
use crate::http::{Call, Response, Route, response};

/// `docker service create` and `update` show the progress of the tasks that are `_up-to-date`.
const FILTERS: &[&str] = &[
    "id",
    "name",
    "service",
    "node",
    "label",
    "desired-state",
    "runtime",
    "_up-to-date",
];

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::new(Method::GET, "/tasks", list),
        Route::new(Method::GET, "/tasks/{}", inspect),
    ]
}

async fn list(call: Call) -> Result<Response> {
    let filters = call.query.filters(FILTERS)?;
    let managers = Managers::of(&call.state).await?;
    Ok(response::json(&find(&managers, filters).await?))
}

async fn inspect(call: Call) -> Result<Response> {
    let managers = Managers::of(&call.state).await?;
    let task = get(&managers, &call.name).await?;
    let filters = [("service", task.service_id), ("id", task.id)].map(|(key, value)| Filter {
        key: key.to_owned(),
        value,
    });
    let found = find(&managers, filters.into()).await?.pop();
    Ok(response::json(
        &found.ok_or_else(|| ApiError::no_such("task", &call.name))?,
    ))
}

pub(super) async fn get(managers: &Managers, name: &str) -> Result<Task> {
    let task = name.to_owned();
    let view = ask!(managers, get_task, GetTaskRequest { task }).await?;
    Ok(view.task.unwrap_or_default())
}

/// The tasks that pass the filters, as Docker shows them.
async fn find(managers: &Managers, mut filters: Vec<Filter>) -> Result<Vec<Value>> {
    let mut services = Vec::new();
    for filter in &mut filters {
        if filter.key == "service" {
            let service = services::get(managers, &filter.value).await?;
            filter.value.clone_from(&service.id);
            services.push(service);
        } else if filter.key == "node" {
            let node = filter.value.clone();
            let reply = ask!(managers, get_node, GetNodeRequest { node }).await?;
            filter.value = reply.node.and_then(|view| view.node).unwrap_or_default().id;
        }
    }
    let mut request = ListTasksRequest::default();
    match services.as_slice() {
        [] => services.extend(
            services::all(managers)
                .await?
                .into_iter()
                .map(|(service, _)| service),
        ),
        [only] => request.service.clone_from(&only.id),
        _ => {}
    }
    let reply = ask!(managers, list_tasks, request).await?;
    let names = Names::load(managers).await?;
    let services: BTreeMap<&str, &Service> =
        services.iter().map(|it| (it.id.as_str(), it)).collect();
    let revisions: BTreeMap<&str, &Revision> = reply
        .revisions
        .iter()
        .map(|it| (it.id.as_str(), it))
        .collect();
    let entries = reply.tasks.iter().filter_map(|view| {
        let task = view.task.as_ref()?;
        let revision = revisions.get(Revision::id_of(&task.service_id, task.revision).as_str());
        Some(Entry {
            task,
            view,
            service: services.get(task.service_id.as_str())?,
            revision: revision.copied(),
        })
    });
    let found = entries.filter(|entry| passes(&filters, |key, value| entry.matches(key, value)));
    Ok(found.map(|entry| entry.show(&names)).collect())
}

/// A task with the objects that it belongs to.
struct Entry<'a> {
    task: &'a Task,
    view: &'a TaskView,
    service: &'a Service,
    /// `None` if the managers no longer have it.
    revision: Option<&'a Revision>,
}

impl Entry<'_> {
    fn matches(&self, key: &str, value: &str) -> bool {
        let task = self.task;
        match key {
            "id" => task.id.starts_with(value),
            "name" => format!("{}.{}", self.view.name, task.id).starts_with(value),
            "service" => task.service_id == value,
            "node" => task.node_id == value,
            "label" => has_label(&self.service.spec.labels, value),
            "desired-state" => self.desired_state().to_string().eq_ignore_ascii_case(value),
            "_up-to-date" => task.revision == self.service.revision,
            _ => value == "container",
        }
    }

    fn desired_state(&self) -> TaskState {
        match self.task.desired_state() {
            // Proxies choose tasks by this state, and must not send new requests to one that is draining.
            TaskState::Running if self.task.draining_ms != 0 => TaskState::Shutdown,
            TaskState::Running if services::is_job(&self.service.spec) => TaskState::Complete,
            state => state,
        }
    }

    fn show(&self, names: &Names) -> Value {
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
                "Network": networks::show_attached(network),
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
            "DesiredState": self.desired_state().to_string(),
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
            "Timestamp": time(status.at_ms).or(time(self.task.meta.updated_ms)),
            "State": status.state().to_string(),
            "Message": status.message,
            // Docker's clients show only this field, so it also says why a task is waiting.
            "Err": some(status.error.as_str()).or(some(self.view.waiting.as_str())),
            "ContainerStatus": container,
            "PortStatus": without_nulls(json!({ "Ports": some(ports) })),
        }))
    }
}
