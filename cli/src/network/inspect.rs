//! `minictl network inspect`.

use docker_objects::object::extended;
use engine::docker::network::{describe, describe_predefined};
use engine::{Engine, ErrorKind};
use serde_json::{Value, json};

use crate::context::Context;
use crate::failure::Outcome;
use crate::network::cluster;
use crate::output::inspect::several;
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
            found => Ok(completed(context, found?)),
        },
    )
}

/// The network of this host of this name, in Docker's shape.
pub(crate) fn object_of(engine: &Engine, name: &str) -> Result<Value, engine::Error> {
    if let Some(network) = engine::predefined::find(name) {
        return Ok(describe_predefined(network, &engine.containers(false)?));
    }
    let network = engine.network(name)?;
    let extra = json!({ "Bridge": network.bridge, "MTU": network.mtu });
    Ok(extended(
        describe(&network, &engine.containers(false)?),
        extra,
    ))
}

/// The whole network, if `here` is this host's part of one of the cluster and a manager answers.
pub(crate) fn completed(context: &Context, here: Value) -> Value {
    let name = here["Name"].as_str().filter(|_| here["Scope"] == "swarm");
    match name.and_then(|name| cluster::find(context, name)) {
        Some(Ok(whole)) => joined(whole, &here),
        _ => here,
    }
}

/// A network of the cluster, with what this host has of it.
fn joined(mut whole: Value, here: &Value) -> Value {
    for word in ["Bridge", "Containers", "MTU"] {
        whole[word] = here[word].clone();
    }
    whole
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
