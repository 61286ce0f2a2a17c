//! Networks of the cluster, in addition to those of this host. Without a daemon there are none.

use api::v1::control_client::ControlClient;
use api::v1::{GetNetworkRequest, ListNetworksRequest, NetworkReply, RemoveNetworkRequest};
use docker_objects::object::extended;
use engine::PruneSpec;
use model::Network;
use model::network::INGRESS;
use serde_json::{Value, json};
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::members;
use crate::context::Context;
use crate::failure::{Failure, print_error};
use crate::remote::{hint, once};

/// All networks; `None` if there is no manager. An error of this host's manager is only printed,
/// so that the caller can list the other networks.
pub(super) fn all(context: &Context) -> Result<Option<Vec<Network>>, Failure> {
    let listed = once(context, async |mut control| {
        let reply = control.list_networks(ListNetworksRequest {}).await?;
        Ok(reply.into_inner().networks)
    });
    match listed.transpose() {
        Err(failure) if context.is_local() => {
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
pub(crate) fn find(context: &Context, name: &str) -> Option<Result<Value, Failure>> {
    let found = once(context, async |control| get(control, name).await)?;
    Some(found.map(|reply| object(&reply)))
}

async fn get(mut control: ControlClient<Channel>, name: &str) -> Result<NetworkReply, Status> {
    let request = GetNetworkRequest {
        network: name.to_owned(),
    };
    Ok(control.get_network(request).await?.into_inner())
}

/// Why a network of the cluster is not on this host, where one of this name or id is known.
pub(crate) fn absent(context: &Context, name: &str) -> Option<String> {
    let found = hint(context, async |control| get(control, name).await)?;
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
pub(super) fn remove(context: &Context, name: &str) -> Option<Result<(), Failure>> {
    once(context, async |mut control| {
        let request = RemoveNetworkRequest {
            network: name.to_owned(),
        };
        control.remove_network(request).await?;
        Ok(())
    })
}

/// Removes unused networks that are not attachable, if there is a manager. Adds them to `names`.
pub(crate) fn prune(
    context: &Context,
    spec: &PruneSpec,
    names: &mut Vec<String>,
) -> Result<(), Failure> {
    let may_go = |network: &Network| {
        let created = jiff::Timestamp::from_millisecond(network.meta.created_ms);
        !network.spec.attachable
            && network.spec.name != INGRESS
            && created.is_ok_and(|created| !spec.keeps(created, &network.spec.labels))
    };
    let removed = once(context, async |mut control| {
        let reply = control.list_networks(ListNetworksRequest {}).await?;
        for network in reply.into_inner().networks.into_iter().filter(may_go) {
            let request = RemoveNetworkRequest {
                network: network.id,
            };
            match control.remove_network(request).await {
                Ok(_) => names.push(network.spec.name),
                // It is in use, or was removed already.
                Err(status)
                    if matches!(status.code(), Code::FailedPrecondition | Code::NotFound) => {}
                Err(status) => return Err(status),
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
        "Trouble": network.trouble,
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
        let row = crate::network::ls::row(&object, false);
        assert_eq!(
            (&row["Driver"], &row["Scope"]),
            (&json!("overlay"), &json!("swarm"))
        );
        assert_eq!(row["ID"], "0123456789ab");
        assert_eq!(object["IPAM"]["Config"][0]["Subnet"], "10.0.1.0/24");
    }
}
