//! Networks of the cluster.

use std::collections::BTreeMap;

use api::v1::{
    CreateNetworkRequest, ListNetworksReply, NetworkPeer, NetworkReply, RemoveNetworkReply,
};
use ipnet::IpNet;
use model::{Network, NetworkSpec, Peer, ServiceEndpoints, TaskSpec};
use orchestrator::allocator::{INGRESS, new_ingress_network};
use orchestrator::endpoints;
use store::{Change, View};
use tonic::Status;

use super::find::{find, named};
use super::request::check_name;
use super::uses;
use crate::manager::Manager;

/// Names of networks that each node has of its own.
const RESERVED_NAMES: [&str; 3] = ["host", "none", "bridge"];

pub(crate) async fn create(
    manager: &Manager,
    request_id: &str,
    request: CreateNetworkRequest,
) -> Result<NetworkReply, Status> {
    let spec = request
        .spec
        .ok_or_else(|| Status::invalid_argument("no spec given"))?;
    check(&spec)?;
    let name = spec.name.clone();
    manager
        .change(request_id, |_| {
            admit(&spec)?;
            Ok(vec![Change::create(Network {
                id: identity::new_id(),
                spec: spec.clone(),
                ..Network::default()
            })])
        })
        .await?;
    let view = manager.replica().view();
    Ok(show(named(view.networks(), &name)?))
}

pub(crate) async fn get(manager: &Manager, name_or_id: &str) -> Result<NetworkReply, Status> {
    let view = manager.read().await?;
    if let Some(ingress) = unused_ingress(&view).filter(|_| name_or_id == INGRESS) {
        return Ok(show(&ingress));
    }
    let network = find(view.networks(), name_or_id)?;
    Ok(NetworkReply {
        peers: peers(&view, network),
        services: services(&view, network),
        ..show(network)
    })
}

/// The network `ingress`, unless it is stored. It is always shown, as in Swarm, but it gets its
/// range only when a service needs it: by then, the ranges that the nodes use are known.
fn unused_ingress(view: &View) -> Option<Network> {
    let mut network = new_ingress_network();
    network.meta.created_at = view.cluster()?.meta.created_at;
    view.networks().named(INGRESS).is_none().then_some(network)
}

/// The nodes that have parts of a network, by number.
fn peers(view: &View, network: &Network) -> Vec<NetworkPeer> {
    let mut slices = BTreeMap::<&str, Vec<String>>::new();
    for slice in &network.slices {
        let of_node = slices.entry(&slice.node_id).or_default();
        of_node.push(slice.subnet.clone());
    }
    let known = |(id, slices)| {
        let node = view.nodes().get(id)?;
        let peer = Peer::of(node, view.cluster().map(AsRef::as_ref));
        Some(NetworkPeer {
            peer: Some(peer),
            slices,
        })
    };
    let mut peers: Vec<_> = slices.into_iter().filter_map(known).collect();
    peers.sort_by_key(|shown| shown.peer.as_ref().map_or(0, |peer| peer.number));
    peers
}

/// The services that are on a network, by name.
fn services(view: &View, network: &Network) -> Vec<ServiceEndpoints> {
    let all = view.services().iter();
    let is_on = |found: &ServiceEndpoints| {
        let mut networks = found.networks.iter();
        networks.any(|attached| attached.network_id == network.id)
    };
    let mut services: Vec<_> = all
        .filter_map(|service| endpoints::of(view, service))
        .filter(is_on)
        .collect();
    services.sort_by(|one, other| one.name.cmp(&other.name));
    services
}

pub(crate) async fn list(manager: &Manager) -> Result<ListNetworksReply, Status> {
    let view = manager.read().await?;
    let networks = view.networks().iter().map(|network| (**network).clone());
    Ok(ListNetworksReply {
        networks: networks.chain(unused_ingress(&view)).collect(),
    })
}

pub(crate) async fn remove(
    manager: &Manager,
    request_id: &str,
    name_or_id: &str,
) -> Result<RemoveNetworkReply, Status> {
    manager
        .change(request_id, |view| {
            if name_or_id == INGRESS && unused_ingress(view).is_some() {
                return Err(Status::invalid_argument(
                    "network ingress is predefined; to choose its settings, create a network with that name",
                ));
            }
            let network = find(view.networks(), name_or_id)?;
            uses::refuse_if_used(view, &**network, |_, _| false, is_used)?;
            Ok(vec![Change::remove(&**network)])
        })
        .await?;
    Ok(RemoveNetworkReply {})
}

fn is_used(task: &TaskSpec, network: &Network) -> bool {
    let mut attached = task.networks.iter();
    attached.any(|attachment| {
        attachment.network == network.spec.name || attachment.network == network.id
    })
}

/// Refuses a network that nodes could not have.
pub(crate) fn admit(spec: &NetworkSpec) -> Result<(), Status> {
    let refused = spec.refuse_ipv6();
    refused.map_err(|reason| Status::invalid_argument(format!("network {}: {reason}", spec.name)))
}

fn show(network: &Network) -> NetworkReply {
    NetworkReply {
        network: Some(network.clone()),
        ..NetworkReply::default()
    }
}

fn check(spec: &NetworkSpec) -> Result<(), Status> {
    check_name("network", &spec.name)?;
    if RESERVED_NAMES.contains(&spec.name.as_str()) {
        return Err(Status::invalid_argument(format!(
            "`{}` is a predefined network; choose another name",
            spec.name
        )));
    }
    for subnet in &spec.subnets {
        if subnet.parse::<IpNet>().is_err() {
            return Err(Status::invalid_argument(format!(
                "`{subnet}` is not a valid subnet: use a range such as 10.10.0.0/24"
            )));
        }
    }
    Ok(())
}
