//! The cluster's part of `/events`. It has only the events from now on.

use std::time::Duration;

use api::v1::watch_event::{Object, What};
use api::v1::{ListNodesRequest, WatchEvent, WatchRequest};
use jiff::Timestamp;
use serde_json::{Value, json};
use spec::filter::{Filter, passes};
use tonic::Code;

use super::managers::{Managers, ask};
use crate::error::Result;
use crate::http::response::Sender;
use crate::state::State;

/// The pause before the managers are asked again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// A position in the cluster's events.
pub(crate) struct Subscription {
    managers: Managers,
    version: u64,
}

impl Subscription {
    /// Starts at the present; `None` if this host is not a manager, or the filters exclude the
    /// cluster's events.
    pub(crate) async fn start(state: &State, filters: &[Filter]) -> Option<Subscription> {
        let is_possible = passes(filters, |key, value| match key {
            "type" => matches!(value, "service" | "node" | "secret" | "config" | "network"),
            "scope" => value == "swarm",
            key => !matches!(key, "container" | "image" | "volume" | "label"),
        });
        if !is_possible {
            return None;
        }
        let managers = Managers::of(state).await.ok()?;
        let now = ask!(managers, list_nodes, ListNodesRequest {}).await;
        let version = now.map_or(0, |reply| reply.version);
        Some(Subscription { managers, version })
    }

    /// Sends events until the client has gone. It continues where it was when the leader changes.
    /// Without a subscription it only waits.
    pub(crate) async fn follow(
        subscription: Option<Subscription>,
        filters: &[Filter],
        sender: &Sender,
    ) -> Result<()> {
        let Some(Subscription {
            managers,
            mut version,
        }) = subscription
        else {
            return std::future::pending().await;
        };
        loop {
            let after_version = version;
            let mut events = ask!(managers, watch, WatchRequest { after_version }).await;
            while let Ok(stream) = &mut events {
                match stream.message().await {
                    Ok(Some(event)) => {
                        version = event.version;
                        if let Some(shown) = show(event, filters, Timestamp::now()) {
                            sender.json(&shown).await?;
                        }
                    }
                    Ok(None) => break,
                    // Events were lost, and the client must know that.
                    Err(status) if status.code() == Code::OutOfRange => return Err(status.into()),
                    Err(_) => break,
                }
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

/// `None` if Docker has no such event, or the filters exclude it.
fn show(event: WatchEvent, filters: &[Filter], now: Timestamp) -> Option<Value> {
    let action = match event.what() {
        What::Created => "create",
        What::Updated => "update",
        What::Removed => "remove",
    };
    let (kind, id, name) = match event.object? {
        Object::Service(service) if service.removing && action == "update" => return None,
        Object::Service(service) => ("service", service.id, model::swarm_name(&service.spec.name)),
        Object::Node(node) => ("node", node.id, node.description.hostname),
        Object::Secret(secret) => ("secret", secret.id, secret.spec.name),
        Object::Config(config) => ("config", config.id, config.spec.name),
        Object::Network(network) => ("network", network.id, network.spec.name),
        Object::Cluster(_) | Object::Task(_) | Object::Stack(_) => return None,
    };
    let is_wanted = passes(filters, |key, value| match key {
        "type" => value == kind,
        "event" => value == action,
        "scope" => value == "swarm",
        key => key == kind && (id.starts_with(value) || name == value),
    });
    is_wanted.then(|| {
        json!({
            "Type": kind,
            "Action": action,
            "Actor": { "ID": id, "Attributes": { "name": name } },
            "scope": "swarm",
            "time": now.as_second(),
            "timeNano": i64::try_from(now.as_nanosecond()).ok(),
        })
    })
}
