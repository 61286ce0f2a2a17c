//! Networks of the cluster.

use api::v1::NetworkReply;
use bollard_stubs::models::NetworkCreateRequest;
use model::network::INGRESS;
use model::{Network, NetworkSpec};
use serde_json::{Value, json};

use crate::error::Result;
use crate::object::{object, read_map, refuse, some, time};

/// The option of the overlay driver that turns on encryption.
const ENCRYPTED: &str = "encrypted";

/// Reads the spec of a new network.
pub fn read(request: NetworkCreateRequest) -> Result<NetworkSpec> {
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

/// A network, with the containers of `part`, which is one host's part of it.
pub fn show(network: &Network, part: Option<&Value>) -> Value {
    let spec = &network.spec;
    let mut options = spec.options.clone();
    if spec.encrypted {
        options.insert(ENCRYPTED.to_owned(), String::new());
    }
    let mut shown = json!({
        "Name": spec.name,
        "Id": network.id,
        "Created": time(network.meta.created_at),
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
    });
    if let Some(part) = part {
        add_gateway(&mut shown, part);
    }
    shown
}

/// Gives a network the gateway of one host's `part`: each node is the gateway of its own
/// containers.
pub fn add_gateway(network: &mut Value, part: &Value) {
    if let Some(range) = network.pointer_mut("/IPAM/Config/0")
        && let Some(gateway) = part.pointer("/IPAM/Config/0/Gateway")
    {
        range["Gateway"] = gateway.clone();
    }
}

/// Returns a network with the nodes that have a part of it, as `network inspect` shows it.
pub fn show_with_peers(reply: &NetworkReply, part: Option<&Value>) -> Value {
    let mut shown = show(&reply.network.clone().unwrap_or_default(), part);
    let peers = reply.peers.iter().filter_map(|peer| peer.peer.as_ref());
    shown["Peers"] = peers
        .map(|peer| json!({ "Name": peer.hostname, "IP": peer.address }))
        .collect();
    shown
}

/// Puts the cluster's networks in place of a host's parts of them. The part of a network that was
/// removed a moment ago is left out.
pub fn replace_parts(of_host: &mut Vec<Value>, of_cluster: &[Network]) {
    let parts: Vec<Value> = of_host
        .extract_if(.., |part| part["Scope"] == "swarm")
        .collect();
    of_host.extend(of_cluster.iter().map(|network| {
        show(
            network,
            parts.iter().find(|part| part["Name"] == network.spec.name),
        )
    }));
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
