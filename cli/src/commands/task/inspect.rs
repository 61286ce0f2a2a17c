//! A task for `minictl inspect`.

use api::v1::{GetServiceRequest, GetTaskRequest, ListTasksRequest, TaskView};
use client::Client;
use docker_objects::object::extended;
use docker_objects::task::Entry;
use model::Task;
use serde_json::{Value, json};

use crate::commands::service::inspect::names;
use crate::failure::{Failure, or_warn};
use crate::output::age::moment_of;

/// The task of this name or id, as JSON.
pub(crate) fn object_of(client: &Client, name: &str) -> Result<Value, Failure> {
    let request = GetTaskRequest {
        task: name.to_owned(),
    };
    let view = client.get_task(request)?;
    let task = &view.task.clone().unwrap_or_default();
    // A task can outlive its service.
    let service = task.service_id.clone();
    let request = ListTasksRequest {
        service: service.clone(),
        ..ListTasksRequest::default()
    };
    let listed = client.list_tasks(request);
    let revisions = or_warn("the spec of the task", listed).revisions;
    let request = GetServiceRequest { service };
    let reply = client.get_service(request);
    let service = or_warn("the mode of its service", reply)
        .service
        .and_then(|view| view.service);
    let entry = Entry {
        task,
        view: &view,
        service: &service.unwrap_or_default(),
        revision: revisions
            .iter()
            .find(|revision| revision.number == task.revision),
    };
    Ok(extended(entry.show(&names(client)), extra(task, &view)))
}

/// What Docker doesn't show.
fn extra(task: &Task, view: &TaskView) -> Value {
    let status = &task.status;
    let addresses: Vec<Value> = status
        .addresses
        .iter()
        .map(|of| json!({ "Network": of.network, "Address": of.address }))
        .collect();
    json!({
        "Name": view.name,
        "ServiceName": view.service_name,
        "Revision": task.revision,
        "Image": view.image,
        "NodeName": view.node_name,
        "Draining": task.draining_since.is_some(),
        "Reason": task.reason,
        "Waiting": view.waiting.clone().unwrap_or_default().to_string(),
        "Attempt": task.attempt,
        "NotBefore": moment_of(task.not_before),
        "Status": {
            "Health": status.health().to_string(),
            "Routable": status.routable,
            "ExitCode": status.exit_code,
        },
        "Addresses": addresses,
    })
}
