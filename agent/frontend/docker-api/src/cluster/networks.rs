//! The cluster's part of `/networks`.

use api::v1::{CreateNetworkRequest, GetNetworkRequest, ListNetworksRequest, RemoveNetworkRequest};
use bollard_stubs::models::NetworkCreateRequest;
use docker_objects::network::{read, replace_parts, show_with_peers};
use serde_json::Value;
use tonic::Code;

use super::managers::{Managers, ask};
use crate::error::Result;
use crate::state::State;

/// Adds the cluster's networks to those of this host, in place of the host's parts of them. Only a
/// manager knows them.
pub(crate) async fn add_to(state: &State, networks: &mut Vec<Value>) {
    let Ok(managers) = Managers::of(state).await else {
        return;
    };
    // The containers of this host must stay usable while the cluster has no leader.
    match ask!(managers, list_networks, ListNetworksRequest {}).await {
        Ok(reply) => replace_parts(networks, &reply.networks),
        Err(status) => tracing::warn!("list the cluster's networks: {}", status.message()),
    }
}

/// A network of the cluster, with the containers of `part`; `None` if there is none, or this host
/// is not a manager.
pub(crate) async fn inspect(
    state: &State,
    name: &str,
    part: Option<&Value>,
) -> Result<Option<Value>> {
    let Ok(managers) = Managers::of(state).await else {
        return Ok(None);
    };
    let network = name.to_owned();
    let reply = match ask!(managers, get_network, GetNetworkRequest { network }).await {
        Err(status) if status.code() == Code::NotFound => return Ok(None),
        reply => reply?,
    };
    Ok(Some(show_with_peers(&reply, part)))
}

/// Whether a request asks for a network of the cluster.
pub(crate) fn is_requested(request: &NetworkCreateRequest) -> bool {
    request.driver.as_deref() == Some("overlay") || request.scope.as_deref() == Some("swarm")
}

/// Creates a network, and returns its ID.
pub(crate) async fn create(state: &State, request: NetworkCreateRequest) -> Result<String> {
    let spec = Some(read(request)?);
    let managers = Managers::of(state).await?;
    let reply = ask!(managers, create_network, CreateNetworkRequest { spec }).await?;
    Ok(reply.network.unwrap_or_default().id)
}

pub(crate) async fn remove(state: &State, name: &str) -> Result<()> {
    let managers = Managers::of(state).await?;
    let network = name.to_owned();
    let request = RemoveNetworkRequest { network };
    managers
        .after_removals(|| ask!(managers, remove_network, request.clone()))
        .await?;
    Ok(())
}
