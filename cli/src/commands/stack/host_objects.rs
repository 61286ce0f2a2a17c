//! The networks and containers of this host that a stack uses. The managers know neither.

use api::v1::ListNetworksRequest;
use client::Client;
use model::{NodeAttachment, ServiceSpec, StackSpec};

use crate::failure::Failure;
use crate::invocation::Invocation;

/// Lets the services of a stack use the external networks that only this host has, such as one of
/// `minictl network create`. A service that uses one, or a container of this host, stays here.
pub(super) fn attach(
    stack: &mut StackSpec,
    client: &Client,
    invocation: &Invocation,
) -> Result<(), Failure> {
    let Some(host) = invocation.this_host.filter(|_| invocation.is_local()) else {
        return Ok(());
    };

    let mut of_host = external_networks(stack);
    if !of_host.is_empty() {
        let local = host.network_names(invocation)?;
        of_host.retain(|name| local.contains(name));
    }
    if !of_host.is_empty() {
        let of_cluster = client
            .list_networks(ListNetworksRequest::default())?
            .networks;
        of_host.retain(|name| of_cluster.iter().all(|network| network.spec.name != *name));
    }

    for service in &mut stack.services {
        let has_network = move_to_node(service, &of_host);
        let mut containers = service.task.containers_of_node();
        if has_network || containers.any(|name| host.has_container(name, invocation)) {
            drop(containers);
            let node_id = client.host()?.node_id;
            service.task.placement.keep_on(&node_id);
        }
    }
    Ok(())
}

/// Returns the names of the networks that services use, and that the stack doesn't create.
fn external_networks(stack: &StackSpec) -> Vec<String> {
    let is_external = |name: &String| {
        !matches!(name.as_str(), "host" | "none")
            && stack.networks.iter().all(|own| own.name != *name)
    };
    let services = stack.services.iter();
    let attachments = services.flat_map(|service| &service.task.networks);

    attachments
        .map(|attachment| attachment.network.clone())
        .filter(is_external)
        .collect()
}

/// Marks the attachments to these networks as those of the node. Returns whether there were any.
fn move_to_node(service: &mut ServiceSpec, networks: &[String]) -> bool {
    let task = &mut service.task;
    let count = task.node_networks.len();

    for attachment in task
        .networks
        .extract_if(.., |on| networks.contains(&on.network))
    {
        task.node_networks.push(NodeAttachment {
            ipv4_address: service.endpoint.addresses.remove(&attachment.network),
            attachment,
            network: None,
        });
    }
    task.node_networks.len() > count
}
