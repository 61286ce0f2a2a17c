//! `minictl network inspect`.

use std::collections::BTreeMap;

use engine::{Driver, Endpoint, Engine, ErrorKind, Network};
use serde_json::{Value, json};

use crate::container::inspect::several;
use crate::context::Context;
use crate::failure::Outcome;
use crate::network::{cluster, predefined};
use crate::remote::not_in_cluster;

/// Show details of networks
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl network inspect backend")]
pub(crate) struct Args {
    /// Format the output: json, or a template such as '{{.Name}}'
    #[arg(short, long, value_name = "FORMAT")]
    format: Option<String>,
    /// Names or IDs
    #[arg(required = true, value_name = "NETWORK")]
    networks: Vec<String>,
}

/// Prints those that are there; 1 when one is not.
pub(crate) fn inspect(args: Args, context: &Context) -> Outcome {
    if !context.is_local() {
        return several(&args.networks, args.format.as_deref(), |name| {
            cluster::find(context, name).ok_or_else(|| not_in_cluster("network", name))?
        });
    }
    let engine = context.engine()?;
    several(
        &args.networks,
        args.format.as_deref(),
        |name| match object_of(&engine, name) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                cluster::find(context, name).unwrap_or_else(|| Err(error.into()))
            }
            Ok(here) if here["Scope"] == "swarm" => {
                let whole = cluster::find(context, name).and_then(Result::ok);
                Ok(whole.map_or_else(|| here.clone(), |whole| joined(whole, &here)))
            }
            found => Ok(found?),
        },
    )
}

/// The network of this host of this name, in Docker's shape.
pub(crate) fn object_of(engine: &Engine, name: &str) -> Result<Value, engine::Error> {
    if let Some(network) = engine::predefined::find(name) {
        return Ok(predefined::object(network));
    }
    let network = engine.network(name)?;
    let mut connected: BTreeMap<String, Value> = BTreeMap::new();
    for container in engine.containers(false)? {
        for endpoint in container
            .endpoints
            .iter()
            .filter(|endpoint| endpoint.network_id == network.id)
        {
            let object = json!({
                "Name": container.name(),
                "EndpointID": endpoint.id,
                "IPv4Address": format!("{}/{}", endpoint.ip, endpoint.prefix_len),
                "IPv6Address": ipv6(endpoint),
                "MacAddress": endpoint.mac,
            });
            connected.insert(container.id().to_owned(), object);
        }
    }
    Ok(json!({
        "Name": network.name,
        "Id": network.id,
        "Created": network.created,
        "Scope": scope(&network),
        "Driver": network.driver.to_string(),
        "Internal": network.internal,
        "Attachable": network.attachable,
        "IPAM": { "Driver": "default", "Config": config(&network) },
        "Bridge": network.bridge,
        "MTU": network.mtu,
        "Labels": network.labels,
        "Options": network.options,
        "Containers": connected,
    }))
}

/// The IPv6 address with the prefix length of the network; empty if there is none.
fn ipv6(endpoint: &Endpoint) -> String {
    let ipv6 = endpoint
        .ipv6
        .map(|ipv6| format!("{ipv6}/{}", 96 + endpoint.prefix_len));
    ipv6.unwrap_or_default()
}

/// A network of the cluster, with what this host has of it.
fn joined(mut whole: Value, here: &Value) -> Value {
    for word in ["Bridge", "Containers", "MTU"] {
        whole[word] = here[word].clone();
    }
    whole
}

/// The local subnets of the network. A network of the cluster has slices on this host.
fn config(network: &Network) -> Vec<Value> {
    let ranges = network.ranges().into_iter();
    ranges
        .map(|(range, gateway)| json!({ "Subnet": range.to_string(), "Gateway": gateway }))
        .collect()
}

/// The scope of the network: this host or the cluster.
pub(super) fn scope(network: &Network) -> &'static str {
    match network.driver {
        Driver::Bridge => "local",
        Driver::Overlay => "swarm",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::joined;

    #[test]
    fn a_network_of_the_cluster_is_told_whole_with_what_is_here() {
        let whole = json!({"Name": "shop", "Peers": [1, 2], "IPAM": "10.0.1.0/24"});
        let here = json!({"Name": "shop", "Bridge": "b", "IPAM": "10.0.1.16/28", "Containers": {"c": 1}, "MTU": 1450});
        let told = joined(whole, &here);
        assert_eq!(
            told,
            json!({"Name": "shop", "Peers": [1, 2], "IPAM": "10.0.1.0/24", "Bridge": "b", "Containers": {"c": 1}, "MTU": 1450})
        );
    }
}
