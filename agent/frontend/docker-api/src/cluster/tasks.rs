//! `/tasks`.

use std::collections::BTreeMap;

use api::v1::{GetNodeRequest, GetTaskRequest, ListTasksRequest};
use docker_objects::task::{Entry, FILTERS};
use http::Method;
use model::{Revision, Service, Task};
use serde_json::Value;
use spec::filter::{Filter, passes};

use super::managers::{Managers, ask, load_names};
use super::services;
use crate::error::{ApiError, Result};
use crate::http::{Call, Response, Route, response};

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
    let names = load_names(managers).await?;
    let services: BTreeMap<&str, &Service> = services
        .iter()
        .map(|service| (service.id.as_str(), service))
        .collect();
    let revisions: BTreeMap<&str, &Revision> = reply
        .revisions
        .iter()
        .map(|revision| (revision.id.as_str(), revision))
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
