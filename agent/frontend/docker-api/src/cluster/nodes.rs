//! `/nodes`.

use api::v1::{
    GetClusterRequest, GetNodeRequest, ListNodesRequest, NodeView, RemoveNodeRequest,
    UpdateNodeRequest,
};
use bollard_stubs::models as docker;
use http::{Method, StatusCode};
use model::{Node, NodeSpec};
use serde_json::{Value, json};
use spec::filter::{has_label, passes};

use super::managers::{Managers, ask};
use super::object::{object, read_map, refuse, some, version, without_nulls};
use crate::error::{ApiError, Result};
use crate::http::{Call, Response, Route, response};

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::new(Method::GET, "/nodes", list),
        Route::new(Method::GET, "/nodes/{}", inspect),
        Route::new(Method::POST, "/nodes/{}/update", update),
        Route::new(Method::DELETE, "/nodes/{}", remove),
    ]
}

async fn list(call: Call) -> Result<Response> {
    let known = ["id", "name", "label", "node.label", "role", "membership"];
    let filters = call.query.filters(&known)?;
    let managers = Managers::of(&call.state).await?;
    let cluster = ask!(managers, get_cluster, GetClusterRequest {}).await?;
    let nodes = ask!(managers, list_nodes, ListNodesRequest {}).await?.nodes;
    let listed = nodes.iter().filter_map(|view| {
        let node = view.node.as_ref()?;
        let is_listed = passes(&filters, |key, value| matches(node, key, value));
        is_listed.then(|| show(node, view, &cluster.roots_pem))
    });
    Ok(response::json(&listed.collect::<Vec<_>>()))
}

async fn inspect(call: Call) -> Result<Response> {
    let managers = Managers::of(&call.state).await?;
    let cluster = ask!(managers, get_cluster, GetClusterRequest {}).await?;
    let reply = ask!(managers, get_node, GetNodeRequest { node: call.name }).await?;
    let mut view = reply.node.unwrap_or_default();
    let node = view.node.take().unwrap_or_default();
    Ok(response::json(&show(&node, &view, &cluster.roots_pem)))
}

async fn update(mut call: Call) -> Result<Response> {
    let request = UpdateNodeRequest {
        version: version(&call.query)?,
        spec: Some(read(call.json().await?)?),
        node: call.name,
        approve: false,
    };
    let managers = Managers::of(&call.state).await?;
    ask!(managers, update_node, request).await?;
    Ok(response::empty(StatusCode::OK))
}

async fn remove(call: Call) -> Result<Response> {
    let managers = Managers::of(&call.state).await?;
    let request = RemoveNodeRequest {
        node: call.name,
        force: call.query.flag("force"),
        allow_duplicate_tasks: false,
    };
    ask!(managers, remove_node, request).await?;
    Ok(response::empty(StatusCode::OK))
}

fn matches(node: &Node, key: &str, value: &str) -> bool {
    match key {
        "id" => node.id.starts_with(value),
        "name" => node.description.hostname.starts_with(value),
        "label" => has_label(&node.description.labels, value),
        "node.label" => has_label(&node.spec.labels, value),
        "role" => node.spec.role().to_string() == value,
        _ => value == if node.pending { "pending" } else { "accepted" },
    }
}

fn read(spec: docker::NodeSpec) -> Result<NodeSpec> {
    refuse(&[(
        "a Name other than the host name",
        spec.name.and_then(some).is_some(),
    )])?;
    let role = spec.role.map(|role| role.to_string()).unwrap_or_default();
    let role: model::NodeRole = role.parse().map_err(ApiError::invalid)?;
    let availability = spec
        .availability
        .map(|it| it.to_string())
        .unwrap_or_default();
    let availability: model::Availability = availability.parse().map_err(ApiError::invalid)?;
    Ok(NodeSpec {
        labels: read_map(spec.labels),
        role: role.into(),
        availability: availability.into(),
    })
}

fn show(node: &Node, view: &NodeView, roots_pem: &str) -> Value {
    let description = &node.description;
    // Docker reports it as `uname -m` does.
    let architecture = match description.platform.architecture.as_str() {
        "amd64" => "x86_64",
        "arm64" => "aarch64",
        other => other,
    };
    let manager = node.member.as_ref().map(|member| {
        json!({
            "Leader": view.leader,
            "Reachability": if view.reachable { "reachable" } else { "unreachable" },
            "Addr": member.address,
        })
    });
    let fields = json!({
        "Spec": {
            "Labels": node.spec.labels,
            "Role": node.spec.role().to_string(),
            "Availability": node.spec.availability().to_string(),
        },
        "Description": {
            "Hostname": description.hostname,
            "Platform": { "Architecture": architecture, "OS": description.platform.os },
            "Resources": {
                "NanoCPUs": description.resources.nano_cpus,
                "MemoryBytes": description.resources.memory_bytes,
            },
            "Engine": { "EngineVersion": description.version, "Labels": description.labels },
            "TLSInfo": { "TrustRoot": roots_pem },
        },
        "Status": without_nulls(json!({
            "State": node.status.state().to_string(),
            "Message": node.pending.then_some("waiting for approval").or(some(node.status.message.as_str())),
            "Addr": node.status.address,
        })),
        "ManagerStatus": manager,
    });
    object(&node.id, &node.meta, fields)
}
