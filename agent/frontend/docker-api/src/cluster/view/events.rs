//! The events of all nodes in one stream.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use http::StatusCode;
use model::Node;
use serde_json::{Value, json};

use super::nodes;
use super::tunnel::NodeResponse;
use crate::cluster::managers::Managers;
use crate::error::{ApiError, Result};
use crate::http::response::Sender;
use crate::http::{Call, Response, response};

/// How often a stream looks for nodes that it does not follow.
const NODES_INTERVAL: Duration = Duration::from_secs(5);

/// Follows all nodes. Unless the stream has an end, nodes that join or come back are added.
pub(super) async fn follow(managers: Managers, call: &mut Call, query: &str) -> Result<Response> {
    let has_end = call.query.time("until")?.is_some();
    let uri = format!("/v{}/events?{query}", call.version);
    // A node that comes back must not repeat its events.
    let parameters = query
        .split('&')
        .filter(|parameter| !parameter.starts_with("since="));
    let from_now = format!(
        "/v{}/events?{}",
        call.version,
        parameters.collect::<Vec<_>>().join("&")
    );
    let mut opened = open(&managers, &BTreeSet::new(), &uri).await?;
    Ok(response::stream(response::JSON, move |sender| async move {
        let mut followed = BTreeSet::new();
        let mut relays = FuturesUnordered::new();
        loop {
            for (node, events) in opened.drain(..) {
                followed.insert(node.id.clone());
                let is_own = node.id == managers.node_id;
                relays.push(relay(node, is_own, events, &sender));
            }
            let more = async {
                tokio::time::sleep(NODES_INTERVAL).await;
                open(&managers, &followed, &from_now)
                    .await
                    .unwrap_or_default()
            };
            tokio::select! {
                Some(ended) = relays.next() => drop(followed.remove(&ended)),
                more = more, if !has_end => opened = more,
                else => return Ok(()),
            }
        }
    }))
}

/// Opens the streams of the nodes that are not `followed`, and that answer. Fails if they refuse
/// the request.
async fn open(
    managers: &Managers,
    followed: &BTreeSet<String>,
    uri: &str,
) -> Result<Vec<(Node, NodeResponse)>> {
    let mut missing = nodes::ready(managers).await?;
    missing.retain(|node| !followed.contains(&node.id));
    let mut opened = Vec::new();
    for (node, answer) in nodes::get(managers, missing, uri, accepted).await {
        match answer {
            Ok(events) => opened.push((node, events)),
            Err(error) if error.status == StatusCode::BAD_REQUEST => return Err(error),
            Err(_) => {}
        }
    }
    Ok(opened)
}

async fn accepted(response: NodeResponse) -> Result<NodeResponse> {
    if response.status().is_success() {
        Ok(response)
    } else {
        Err(response
            .json()
            .await
            .map_or_else(|error| error, ApiError::internal))
    }
}

/// Returns the node's ID when its stream ends.
async fn relay(node: Node, is_own: bool, mut events: NodeResponse, sender: &Sender) -> String {
    let mut unread = Vec::new();
    while let Some(event) = events.next_json(&mut unread).await {
        let event = if event["scope"] == "swarm" {
            // Every manager has these.
            is_own.then_some(event)
        } else {
            with_node(event, &node)
        };
        if let Some(event) = event
            && sender.json(&event).await.is_err()
        {
            break;
        }
    }
    node.id
}

/// Adds `node.id` and `node.name`, and puts the node before the name of a container. `None` if it
/// is not an event.
fn with_node(mut event: Value, node: &Node) -> Option<Value> {
    let hostname = &node.description.hostname;
    let is_container = event["Type"] == "container";
    let attributes = event.pointer_mut("/Actor/Attributes")?.as_object_mut()?;
    if let Some(Value::String(name)) = attributes.get_mut("name").filter(|_| is_container) {
        *name = format!("{hostname}/{name}");
    }
    attributes.insert("node.id".to_owned(), json!(node.id));
    attributes.insert("node.name".to_owned(), json!(hostname));
    Some(event)
}
