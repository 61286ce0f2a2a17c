//! The cluster's part of `/networks`.

use api::v1::{CreateNetworkRequest, GetNetworkRequest, ListNetworksRequest, RemoveNetworkRequest};
use bollard_stubs::models::NetworkCreateRequest;
use model::network::INGRESS;
use model::{Network, NetworkSpec};
use serde_json::{Value, json};
use tonic::Code;

use super::managers::{Managers, ask};
use super::object::{object, read_map, refuse, some, time};
use crate::error::Result;
use crate::state::State;

/// The option of the overlay driver that turns on encryption.
const ENCRYPTED: &str = "encrypted";

/// Adds the cluster's networks to those of this host, in place of the host's parts of them. Only a manager knows them.
pub(crate) async fn add_to(state: &State, networks: &mut Vec<Value>) {
    let Ok(managers) = Managers::of(state).await else {
        return;
    };
    // The containers of this host must stay usable while the cluster has no leader.
    let of_cluster = match ask!(managers, list_networks, ListNetworksRequest {}).await {
        Ok(reply) => reply.networks,
        Err(status) => return tracing::warn!("list the cluster's networks: {}", status.message()),
    };
    for network in &of_cluster {
        let is_part =
            |local: &Value| local["Scope"] == "swarm" && local["Name"] == network.spec.name;
        let part = networks.iter().position(is_part);
        let part = part.map(|index| networks.remove(index));
        networks.push(show(network, part.as_ref()));
    }
}

/// A network of the cluster, with the containers of `part`; `None` if there is none, or this host is not a manager.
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
    let mut shown = show(&reply.network.unwrap_or_default(), part);
    let peers = reply.peers.into_iter().filter_map(|peer| peer.peer);
    shown["Peers"] = peers
        .map(|peer| json!({ "Name": peer.hostname, "IP": peer.address }))
        .collect();
    Ok(Some(shown))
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

fn read(request: NetworkCreateRequest) -> Result<NetworkSpec> {
    let ipam = request.ipam.unwrap_or_default();
    let ranges = ipam.config.unwrap_or_default();
    let is_set = |text: &Option<String>| text.as_deref().and_then(some).is_some();
    let is_other = |text: &Option<String>, known| is_set(text) && text.as_deref() != Some(known);
    let has_auxiliary = |addresses: &Option<_>| addresses.clone().and_then(some).is_some();
    refuse(&[
        (
            "Scope swarm with a Driver other than overlay",
            is_other(&request.driver, "overlay"),
        ),
        (
            "Driver overlay with a Scope other than swarm",
            is_other(&request.scope, "swarm"),
        ),
        ("IPAM.Driver", is_other(&ipam.driver, "default")),
        ("IPAM.Options", ipam.options.and_then(some).is_some()),
        ("Gateway", ranges.iter().any(|range| is_set(&range.gateway))),
        (
            "IPRange",
            ranges.iter().any(|range| is_set(&range.ip_range)),
        ),
        (
            "AuxiliaryAddresses",
            ranges
                .iter()
                .any(|range| has_auxiliary(&range.auxiliary_addresses)),
        ),
        ("Ingress", request.ingress == Some(true)),
        ("turning off EnableIPv4", request.enable_ipv4 == Some(false)),
        ("ConfigOnly", request.config_only == Some(true)),
        (
            "ConfigFrom",
            request
                .config_from
                .is_some_and(|from| is_set(&from.network)),
        ),
    ])?;
    let mut options = read_map(request.options);
    Ok(NetworkSpec {
        name: request.name,
        labels: read_map(request.labels),
        internal: request.internal.unwrap_or_default(),
        attachable: request.attachable.unwrap_or_default(),
        ipv6: request.enable_ipv6.unwrap_or_default(),
        subnets: ranges
            .into_iter()
            .filter_map(|range| some(range.subnet?))
            .collect(),
        encrypted: options
            .remove(ENCRYPTED)
            .is_some_and(|value| value != "false"),
        options,
    })
}

fn show(network: &Network, part: Option<&Value>) -> Value {
    let spec = &network.spec;
    let mut options = spec.options.clone();
    if spec.encrypted {
        options.insert(ENCRYPTED.to_owned(), String::new());
    }
    json!({
        "Name": spec.name,
        "Id": network.id,
        "Created": time(network.meta.created_ms),
        "Scope": "swarm",
        "Driver": "overlay",
        "EnableIPv4": true,
        "EnableIPv6": spec.ipv6,
        "IPAM": { "Driver": "default", "Options": null, "Config": ranges(network) },
        "Internal": spec.internal,
        "Attachable": spec.attachable,
        "Ingress": spec.name == INGRESS,
        "ConfigFrom": { "Network": "" },
        "ConfigOnly": false,
        "Containers": part.map_or(json!({}), |part| part["Containers"].clone()),
        "Options": options,
        "Labels": spec.labels,
    })
}

/// A network as part of a task.
pub(super) fn show_attached(network: &Network) -> Value {
    let fields = json!({
        "Spec": { "Name": network.spec.name, "Labels": network.spec.labels, "Scope": "swarm" },
        "DriverState": { "Name": "overlay" },
        "IPAMOptions": { "Driver": { "Name": "default" }, "Configs": ranges(network) },
    });
    object(&network.id, &network.meta, fields)
}

fn ranges(network: &Network) -> Value {
    let subnets = some(network.subnet.clone())
        .into_iter()
        .chain(network.ipv6_subnet());
    subnets.map(|subnet| json!({ "Subnet": subnet })).collect()
}
