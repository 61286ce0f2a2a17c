//! The networks of a host in Docker's JSON, and the filters for all networks.

use std::collections::BTreeMap;

use jiff::Timestamp;
use network::{Driver, Network, Subnet};
use serde_json::{Map, Value, json};
use spec::filter::{self, Filter, FilterError};

use super::filter::name_matches;
use super::status::networks;
use crate::engine::Engine;
use crate::error::Result;
use crate::networking::predefined;
use crate::networking::predefined::Predefined;
use crate::record::Container;
use crate::record::records;

/// The keys of the filters.
pub const FILTERS: &[&str] = &["name", "id", "label", "driver", "scope", "type", "dangling"];

/// The networks of this host. As in Docker, a list has no containers unless a filter needs them.
pub fn of_host(engine: &Engine, filters: &[Filter]) -> Result<Vec<Value>> {
    let containers = if filters.iter().any(|filter| filter.key == "dangling") {
        records::list_without_doubt(&engine.base, false)?
    } else {
        Vec::new()
    };
    let networks = engine.networks().list()?;
    let networks = networks
        .iter()
        .map(|network| describe(network, &containers));
    Ok(networks
        .chain(
            predefined::ALL
                .iter()
                .map(|network| describe_predefined(network, &[])),
        )
        .collect())
}

/// Keeps the networks that match.
///
/// # Errors
/// The value of `dangling` or `type` is unknown.
pub fn retain(networks: &mut Vec<Value>, filters: &[Filter]) -> Result<(), FilterError> {
    let dangling = filter::switch(filters, "dangling")?;
    filter::check_values(filters, "type", &["builtin", "custom"])?;
    networks.retain(|network| matches(network, filters, dangling));
    Ok(())
}

fn matches(network: &Value, filters: &[Filter], dangling: Option<bool>) -> bool {
    let text = |field: &str| network[field].as_str().unwrap_or_default();
    let is_builtin = matches!(text("Name"), "bridge" | "host" | "none");
    // Other nodes may use a network of the cluster.
    let is_unused = !is_builtin && text("Scope") == "local" && network["Containers"] == json!({});
    let labels: BTreeMap<String, String> =
        serde_json::from_value(network["Labels"].clone()).unwrap_or_default();
    filter::passes(filters, |key, value| match key {
        "dangling" => dangling == Some(is_unused),
        "driver" => text("Driver") == value,
        "id" => text("Id").starts_with(value),
        "label" => filter::has_label(&labels, value),
        "name" => name_matches(text("Name"), value),
        "scope" => text("Scope") == value,
        _ => value == if is_builtin { "builtin" } else { "custom" },
    })
}

/// A network, with those of `containers` that are connected to it.
pub fn describe(network: &Network, containers: &[Container]) -> Value {
    let mut object = skeleton(&network.name, &network.id, &network.driver.to_string());
    object["IPAM"]["Config"] = network.subnets().iter().map(subnet).collect();
    if network.driver == Driver::Overlay {
        object["Scope"] = json!("swarm");
    }
    object["Created"] = json!(network.created);
    object["EnableIPv6"] = json!(network.has_ipv6());
    object["Internal"] = json!(network.internal);
    object["Attachable"] = json!(network.attachable);
    object["Options"] = json!(network.options);
    object["Labels"] = json!(network.labels);
    object["Containers"] = Value::Object(members(network, containers));
    object
}

fn subnet(subnet: &Subnet) -> Value {
    let mut object = json!({ "Subnet": subnet.cidr, "Gateway": subnet.router() });
    if let Some(range) = subnet.ip_range {
        object["IPRange"] = json!(range);
    }
    if !subnet.aux_addresses.is_empty() {
        object["AuxiliaryAddresses"] = json!(subnet.aux_addresses);
    }
    object
}

fn members(network: &Network, containers: &[Container]) -> Map<String, Value> {
    let member = |container: &Container| {
        let mut endpoints = container.endpoints.iter();
        let endpoint = endpoints.find(|endpoint| endpoint.network_id == network.id)?;
        let ipv6 = endpoint
            .ipv6
            .zip(endpoint.ipv6_route())
            .map(|(ip, (_, length))| format!("{ip}/{length}"));
        let member = json!({
            "Name": container.name(),
            "EndpointID": endpoint.id,
            "MacAddress": endpoint.mac,
            "IPv4Address": format!("{}/{}", endpoint.ip, endpoint.prefix_len),
            "IPv6Address": ipv6.unwrap_or_default(),
        });
        Some((container.id().to_owned(), member))
    };
    containers.iter().filter_map(member).collect()
}

/// The network `host` or `none`, with those of `containers` that use it.
pub fn describe_predefined(network: &Predefined, containers: &[Container]) -> Value {
    let mut object = skeleton(network.name, network.id, network.driver);
    for user in containers
        .iter()
        .filter(|container| networks(container) == [network.name])
    {
        object["Containers"][user.id()] = json!({
            "Name": user.name(), "EndpointID": "", "MacAddress": "", "IPv4Address": "", "IPv6Address": "",
        });
    }
    object
}

/// A local network without addresses, options and containers.
fn skeleton(name: &str, id: &str, driver: &str) -> Value {
    json!({
        "Name": name,
        "Id": id,
        "Created": Timestamp::UNIX_EPOCH,
        "Scope": "local",
        "Driver": driver,
        "EnableIPv4": true,
        "EnableIPv6": false,
        "IPAM": { "Driver": "default", "Options": null, "Config": [] },
        "Internal": false,
        "Attachable": false,
        "Ingress": false,
        "ConfigFrom": { "Network": "" },
        "ConfigOnly": false,
        "Containers": {},
        "Options": {},
        "Labels": {},
    })
}
