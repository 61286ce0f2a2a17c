//! `minictl network inspect`.

use docker_objects::object::extended;
use engine::docker::network::{describe, describe_predefined};
use engine::{Engine, ErrorKind};
use serde_json::{Value, json};

use crate::arguments::network::InspectArgs;
use crate::commands::network::cluster;
use crate::failure::Outcome;
use crate::invocation::Invocation;
use crate::manager::not_in_cluster;
use crate::output::inspect::several;

/// Prints those that are there; 1 when one is not.
pub(crate) fn inspect(args: InspectArgs, invocation: &Invocation) -> Outcome {
    if !invocation.is_local() {
        return several(&args.networks, args.format.as_deref(), |name| {
            cluster::find(invocation, name).ok_or_else(|| not_in_cluster("network", name))?
        });
    }
    let engine = invocation.engine()?;
    several(
        &args.networks,
        args.format.as_deref(),
        |name| match object_of(&engine, name) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                cluster::find(invocation, name).unwrap_or_else(|| Err(error.into()))
            }
            found => Ok(completed(invocation, found?)),
        },
    )
}

/// The network of this host of this name, in Docker's shape.
pub(crate) fn object_of(engine: &Engine, name: &str) -> Result<Value, engine::Error> {
    if let Some(network) = engine::predefined::find(name) {
        return Ok(describe_predefined(
            network,
            &engine.containers().list(false)?,
        ));
    }
    let network = engine.networks().get(name)?;
    let extra = json!({ "Bridge": network.bridge, "MTU": network.mtu });
    Ok(extended(
        describe(&network, &engine.containers().list(false)?),
        extra,
    ))
}

/// The whole network, if `here` is this host's part of one of the cluster and a manager answers.
pub(crate) fn completed(invocation: &Invocation, here: Value) -> Value {
    let name = here["Name"].as_str().filter(|_| here["Scope"] == "swarm");
    match name.and_then(|name| cluster::find(invocation, name)) {
        Some(Ok(whole)) => joined(whole, &here),
        _ => here,
    }
}

/// A network of the cluster, with what this host has of it.
fn joined(mut whole: Value, here: &Value) -> Value {
    for word in ["Bridge", "Containers", "MTU"] {
        whole[word] = here[word].clone();
    }
    docker_objects::network::add_gateway(&mut whole, here);
    whole
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::joined;

    #[test]
    fn a_cluster_network_is_shown_with_its_local_parts() {
        let whole = json!({"Name": "shop", "Peers": [1, 2], "IPAM": "10.0.1.0/24"});
        let here = json!({"Name": "shop", "Bridge": "b", "IPAM": "10.0.1.16/28", "Containers": {"c": 1}, "MTU": 1450});
        let told = joined(whole, &here);
        assert_eq!(
            told,
            json!({"Name": "shop", "Peers": [1, 2], "IPAM": "10.0.1.0/24", "Bridge": "b", "Containers": {"c": 1}, "MTU": 1450})
        );
    }
}
