//! `/nodes`.

use api::v1::{
    GetClusterRequest, GetNodeRequest, ListNodesRequest, RemoveNodeRequest, UpdateNodeRequest,
};
use bollard_stubs::models as docker;
use docker_objects::node::{FILTERS, matches, show};
use docker_objects::object::{read_map, refuse, some};
use http::{Method, StatusCode};
use model::NodeSpec;
use spec::filter::passes;

use super::managers::{Managers, ask, version};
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
    let filters = call.query.filters(FILTERS)?;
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
        without_volumes: false,
    };
    ask!(managers, remove_node, request).await?;
    Ok(response::empty(StatusCode::OK))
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
        .map(|availability| availability.to_string())
        .unwrap_or_default();
    let availability: model::Availability = availability.parse().map_err(ApiError::invalid)?;
    Ok(NodeSpec {
        labels: read_map(spec.labels),
        role: role.into(),
        availability: availability.into(),
        witness: None,
    })
}
