//! Sends the same request to all nodes.

use std::time::Duration;

use api::v1::ListNodesRequest;
use axum::body::Body;
use futures_util::{StreamExt, stream};
use http::{Request, StatusCode};
use model::{Node, NodeState};
use serde_json::Value;

use super::tunnel::{self, NodeResponse};
use crate::cluster::managers::{Managers, ask};
use crate::error::{ApiError, Result};

/// How many nodes are asked at the same time.
const AT_ONCE: usize = 32;
/// How long a node may take to answer.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The nodes that are ready and approved.
pub(super) async fn ready(managers: &Managers) -> Result<Vec<Node>> {
    let reply = ask!(managers, list_nodes, ListNodesRequest {}).await?;
    let nodes = reply.nodes.into_iter().filter_map(|view| view.node);
    Ok(nodes
        .filter(|node| node.status.state() == NodeState::Ready && !node.pending)
        .collect())
}

/// Gets JSON from every node that is ready.
pub(super) async fn get_json(managers: &Managers, uri: &str) -> Result<Vec<(Node, Result<Value>)>> {
    Ok(get(managers, ready(managers).await?, uri, NodeResponse::json).await)
}

/// Sends `GET` to each node, and reads its response with `read`.
pub(super) async fn get<T, Read: Future<Output = Result<T>>>(
    managers: &Managers,
    nodes: Vec<Node>,
    uri: &str,
    read: fn(NodeResponse) -> Read,
) -> Vec<(Node, Result<T>)> {
    let asking = stream::iter(nodes).map(|node| async move {
        let name = &node.description.hostname;
        let answer = async {
            let request = Request::get(uri).body(Body::empty());
            read(tunnel::send(managers, name, request.map_err(ApiError::invalid)?).await?).await
        };
        let answer = tokio::time::timeout(TIMEOUT, answer)
            .await
            .unwrap_or_else(|_| {
                Err(ApiError::new(
                    StatusCode::GATEWAY_TIMEOUT,
                    format!("node {name} does not answer"),
                ))
            });
        (node, answer)
    });
    asking.buffered(AT_ONCE).collect().await
}
