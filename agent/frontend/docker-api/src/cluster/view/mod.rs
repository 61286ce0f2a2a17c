//! The cluster view: a manager shows the containers of all nodes, named `NODE/NAME`.
//!
//! Each node answers for its own containers, with its own Docker Engine API. This module only
//! chooses the node, and merges lists and events. So every operation on a container works as it
//! does on that node.

mod events;
mod nodes;
mod target;
mod tunnel;

use std::cmp::Reverse;

use api::v1::GetTaskRequest;
use futures_util::future::BoxFuture;
use http::header::{CONNECTION, EXPECT, TRANSFER_ENCODING, UPGRADE, WARNING};
use http::{HeaderValue, Method, Request, StatusCode};
use serde_json::{Value, json};

use super::managers::{Managers, ask};
use crate::error::{ApiError, Result};
use crate::http::{Call, Response, Route, response};
use target::{EXEC_SEPARATOR, Target};

/// Answers a request if it concerns other nodes. The router calls it before the handler of the
/// route.
pub(crate) fn intercept<'a>(
    call: &'a mut Call,
    route: &'a Route,
    query: &'a str,
) -> BoxFuture<'a, Result<Option<Response>>> {
    Box::pin(async move {
        match answer(call, route, query).await? {
            // No container of this host has a node in its name.
            None if route.path.starts_with("/containers/") && call.name.contains('/') => {
                Err(ApiError::no_such("container", &call.name))
            }
            answered => Ok(answered),
        }
    })
}

async fn answer(call: &mut Call, route: &Route, query: &str) -> Result<Option<Response>> {
    let name = call.name.clone();
    let is_wanted = call.state.cluster_view || !call.query.all("cluster").is_empty();
    let is_wanted = is_wanted && !call.headers.contains_key(tunnel::FORWARDED);
    let Some(target) = Target::of(route.path, &name).filter(|_| is_wanted) else {
        return Ok(None);
    };
    let Ok(managers) = Managers::of(&call.state).await else {
        return Ok(None);
    };
    let (node, path) = match target {
        Target::List => return list(&managers, call, query).await.map(Some),
        Target::Events => return events::follow(managers, call, query).await.map(Some),
        Target::Exec { node, id, action } => (Some(node.to_owned()), format!("/exec/{id}{action}")),
        Target::Container { node, name, action } => {
            let node = match node {
                Some(node) => Some(node.to_owned()),
                None => locate(&managers, call, name).await?,
            };
            (node, format!("/containers/{name}{action}"))
        }
    };
    let Some(node) = node else {
        return Ok(None);
    };
    let answer = tunnel::send(
        &managers,
        &node,
        forwarded(call, &route.method, &path, query)?,
    )
    .await?;
    if !path.ends_with("/exec") || answer.status() != StatusCode::CREATED {
        return answer.pass_on(&call.headers).await.map(Some);
    }
    // With the node in its ID, later requests find the exec, whichever manager gets them.
    let created = answer.json().await?;
    let id = format!(
        "{node}{EXEC_SEPARATOR}{}",
        created["Id"].as_str().unwrap_or_default()
    );
    Ok(Some(response::created(&json!({ "Id": id }))))
}

/// The client's request for a node. It takes the body.
fn forwarded(
    call: &mut Call,
    method: &Method,
    path: &str,
    query: &str,
) -> Result<Request<axum::body::Body>> {
    let request = Request::builder()
        .method(method)
        .uri(format!("/v{}{path}?{query}", call.version));
    let mut request = request
        .body(std::mem::take(&mut call.body))
        .map_err(ApiError::invalid)?;
    let headers = request.headers_mut();
    headers.clone_from(&call.headers);
    for name in [CONNECTION, EXPECT, TRANSFER_ENCODING, UPGRADE] {
        headers.remove(name);
    }
    // These take over the connection, and hyper allows that only with an upgrade.
    if path.ends_with(if path.starts_with("/exec/") {
        "/start"
    } else {
        "/attach"
    }) {
        headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
        headers.insert(UPGRADE, HeaderValue::from_static("tcp"));
    }
    Ok(request)
}

/// The node that has a container; `None` if this host has it, or no node.
async fn locate(managers: &Managers, call: &mut Call, name: &str) -> Result<Option<String>> {
    let wanted = name.to_owned();
    // A name that is ambiguous here, or whose record is damaged, must not lead to another node.
    let is_local = call.blocking(move |engine, _| {
        let found = engine.containers().get(&wanted);
        Ok(!found.is_err_and(|error| error.kind() == engine::ErrorKind::NotFound))
    });
    if is_local.await? {
        return Ok(None);
    }
    // The managers know where a task runs, whatever other nodes claim.
    if let Some((_, id)) = name.rsplit_once('.') {
        let request = GetTaskRequest {
            task: id.to_owned(),
        };
        if let Ok(task) = ask!(managers, get_task, request).await
            && name == format!("{}.{id}", model::swarm_name(&task.name))
            && !task.node_name.is_empty()
        {
            return Ok(Some(task.node_name));
        }
    }
    let answers = nodes::get_json(managers, &format!("/containers/{name}/json")).await?;
    let found = answers.into_iter().filter(|(_, answer)| answer.is_ok());
    let mut nodes: Vec<String> = found.map(|(node, _)| node.description.hostname).collect();
    if let [first, _, ..] = nodes.as_slice() {
        return Err(ApiError::conflict(format!(
            "container {name} exists on {}: name the node, as in {first}/{name}",
            nodes.join(" and ")
        )));
    }
    Ok(nodes.pop())
}

/// The containers of all nodes, the newest first. Nodes that don't answer are named in the log, and
/// in the header `Warning`.
async fn list(managers: &Managers, call: &mut Call, query: &str) -> Result<Response> {
    let uri = format!("/v{}/containers/json?{query}", call.version);
    let mut containers = Vec::new();
    let mut warnings = Vec::new();
    for (node, answer) in nodes::get_json(managers, &uri).await? {
        let named = |container| with_node(container, &node.description.hostname);
        match answer {
            Ok(Value::Array(listed)) => containers.extend(listed.into_iter().filter_map(named)),
            Ok(_) => {}
            Err(error) if error.status == StatusCode::BAD_REQUEST => return Err(error),
            Err(error) => warnings.push(error.message),
        }
    }
    containers.sort_by_key(|container| Reverse(container["Created"].as_i64()));
    if let Some(limit @ 1..) = call.query.number::<isize>("limit")? {
        containers.truncate(limit.unsigned_abs());
    }
    let mut response = response::json(&containers);
    for warning in warnings {
        tracing::warn!("a list of containers is incomplete: {warning}");
        if let Ok(value) = format!("199 - {warning:?}").parse() {
            response.headers_mut().append(WARNING, value);
        }
    }
    Ok(response)
}

/// Puts the node before a container's names: `/web` becomes `/node2/web`. Returns `None` if the
/// value is not a container.
fn with_node(mut container: Value, node: &str) -> Option<Value> {
    for name in container.get_mut("Names")?.as_array_mut()? {
        *name = json!(format!("/{node}{}", name.as_str()?));
    }
    Some(container)
}
