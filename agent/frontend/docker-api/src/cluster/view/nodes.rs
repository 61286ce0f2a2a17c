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

/// The most characters of a node's error that are passed on.
const MAX_MESSAGE_LENGTH: usize = 400;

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
        let is_own = node.id == managers.node_id;
        let answer = answer.map_err(|error| attribute(error, name, is_own));
        (node, answer)
    });
    asking.buffered(AT_ONCE).collect().await
}

/// Attributes an error to a node. Only this node may declare a request invalid, which fails it for
/// the whole cluster. From another node, that is an error of that node.
fn attribute(error: ApiError, node: &str, is_own: bool) -> ApiError {
    if is_own && error.status == StatusCode::BAD_REQUEST {
        return error;
    }
    let message: String = error.message.chars().take(MAX_MESSAGE_LENGTH).collect();
    let message = if message.contains(node) {
        message
    } else {
        format!("node {node}: {message}")
    };
    ApiError::new(StatusCode::BAD_GATEWAY, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_node_cannot_refuse_a_request_for_all() {
        let refusal = |is_own| attribute(ApiError::invalid("bad filter"), "n2", is_own);
        assert_eq!(refusal(true).status, StatusCode::BAD_REQUEST);
        assert_eq!(refusal(false).status, StatusCode::BAD_GATEWAY);
        assert_eq!(refusal(false).message, "node n2: bad filter");
    }
}
