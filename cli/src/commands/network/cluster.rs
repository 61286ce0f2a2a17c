//! Networks of the cluster, in addition to those of this host. Without a daemon there are none.

use api::v1::{GetNetworkRequest, ListNetworksRequest, NetworkReply, RemoveNetworkRequest};
use client::Client;
use console::print_error;
use docker_objects::object::extended;
use engine::PruneSpec;
use model::Network;
use model::network::INGRESS;
use serde_json::{Value, json};
use tonic::Code;

use super::members;
use crate::failure::Failure;
use crate::invocation::Invocation;

/// All networks; `None` if there is no manager. An error of this host's manager is only printed,
/// so that the caller can list the other networks.
pub(super) fn all(invocation: &Invocation) -> Result<Option<Vec<Network>>, Failure> {
    let listed = invocation.ask_manager(|client| {
        let reply = client.list_networks(ListNetworksRequest {})?;
        Ok(reply.networks)
    });
    match listed.transpose() {
        Err(failure) if invocation.is_local() => {
            print_error(&format!(
                "can't list the cluster's networks: {}",
                failure.into_message()
            ));
            Ok(None)
        }
        listed => listed,
    }
}

/// Finds a network by name or id; `None` if it doesn't exist.
pub(crate) fn find(invocation: &Invocation, name: &str) -> Option<Result<Value, Failure>> {
    let found = invocation.ask_manager(|client| get(client, name))?;
    Some(found.map(|reply| object(&reply)))
}

/// Whether a word is the whole ID of a network of the cluster. That wins over any name.
pub(super) fn has_id(invocation: &Invocation, word: &str) -> Result<bool, Failure> {
    if !identity::is_id(word) {
        return Ok(false);
    }
    let reply = invocation.ask_manager(|client| get(client, word));
    let network = reply.transpose()?.and_then(|reply| reply.network);
    Ok(network.is_some_and(|network| network.id == word))
}

fn get(client: &Client, name: &str) -> Result<NetworkReply, client::Error> {
    let request = GetNetworkRequest {
        network: name.to_owned(),
    };
    client.get_network(request)
}

/// Why a network of the cluster is not on this host, where one of this name or id is known.
pub(crate) fn absent(invocation: &Invocation, name: &str) -> Option<String> {
    let found = invocation.ask_for_hint(|client| get(client, name))?;
    Some(why_absent(name, found.network?.spec.attachable))
}

fn why_absent(name: &str, attachable: bool) -> String {
    if attachable {
        format!(
            "network {name} of the cluster is not available on this node yet: the managers have not assigned addresses to the node"
        )
    } else {
        format!(
            "network {name} accepts only services of the cluster; create it with --attachable to let other containers join"
        )
    }
}

/// Removes a network by name or id; `None` if it doesn't exist.
pub(super) fn remove(invocation: &Invocation, name: &str) -> Option<Result<(), Failure>> {
    invocation.ask_manager(|client| {
        let request = RemoveNetworkRequest {
            network: name.to_owned(),
        };
        client.remove_network(request)?;
        Ok(())
    })
}

/// Removes unused networks that are not attachable, if there is a manager. Adds them to `names`.
pub(crate) fn prune(
    invocation: &Invocation,
    spec: &PruneSpec,
    names: &mut Vec<String>,
) -> Result<(), Failure> {
    let may_go = |network: &Network| {
        !network.spec.attachable
            && network.spec.name != INGRESS
            && !spec.keeps(network.meta.created_at.into(), &network.spec.labels)
    };
    let removed = invocation.ask_manager(|client| {
        let reply = client.list_networks(ListNetworksRequest {})?;
        for network in reply.networks.into_iter().filter(may_go) {
            let request = RemoveNetworkRequest {
                network: network.id,
            };
            match client.remove_network(request) {
                Ok(_) => names.push(network.spec.name),
                // It is in use, or was removed already.
                Err(error) if error.is(Code::FailedPrecondition) || error.is(Code::NotFound) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    });
    removed.unwrap_or(Ok(())).map_err(|failure| {
        Failure::new(format!(
            "can't remove the cluster's networks: {}",
            failure.into_message()
        ))
    })
}

/// In the shape of `network inspect`.
fn object(reply: &NetworkReply) -> Value {
    let network = reply.network.clone().unwrap_or_default();
    let extra = json!({
        "Encrypted": network.spec.encrypted,
        "StackID": network.stack_id,
        "Error": network.error,
        "Peers": members::peers(reply),
        "Services": members::services(reply),
    });
    extended(docker_objects::network::show_with_peers(reply, None), extra)
}

#[cfg(test)]
mod tests {
    use model::NetworkSpec;

    use super::*;

    #[test]
    fn a_network_is_absent_for_a_reason() {
        fn check(attachable: bool, expected: &str) {
            let words = why_absent("back", attachable);
            assert!(words.contains(expected), "{words}");
        }
        check(
            true,
            "network back of the cluster is not available on this node yet",
        );
        check(false, "create it with --attachable");
    }

    #[test]
    fn networks_of_the_cluster_are_overlays() {
        let network = Network {
            id: "0123456789abcdef".to_owned(),
            spec: NetworkSpec {
                name: "back".to_owned(),
                ..NetworkSpec::default()
            },
            subnet: "10.0.1.0/24".to_owned(),
            ..Network::default()
        };
        let object = object(&NetworkReply {
            network: Some(network),
            ..NetworkReply::default()
        });
        let row = crate::commands::network::ls::row(&object, false);
        assert_eq!(
            (&row["Driver"], &row["Scope"]),
            (&json!("overlay"), &json!("swarm"))
        );
        assert_eq!(row["ID"], "0123456789ab");
        assert_eq!(object["IPAM"]["Config"][0]["Subnet"], "10.0.1.0/24");
    }
}
