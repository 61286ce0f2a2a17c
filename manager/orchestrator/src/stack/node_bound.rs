//! Keeps a service on one node if it uses something that only a node has: one of its networks,
//! addresses or containers.
//!
//! The deployment adds a constraint, so that everything which places or moves tasks and volumes
//! follows it, and `service inspect` shows it.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use ipnet::Ipv4Net;
use model::{Node, ServiceSpec, StackSpec};
use store::View;

use crate::data;
use crate::service::slots::{NodeCondition, condition_of};

/// Gives each such service of a stack its node. Returns a warning for each that could as well have
/// got another one.
pub(super) fn keep_on_nodes(view: &View, stack: &mut StackSpec) -> Vec<String> {
    let mut warnings = Vec::new();
    // The services on one macvlan network only find each other on the same node.
    let mut by_network: BTreeMap<String, &Node> = BTreeMap::new();

    for service in &mut stack.services {
        if service.is_global() || stack.untouched.contains(&service.name) {
            continue;
        }
        let Some(what) = what_binds(service) else {
            continue;
        };
        if let Some(node_id) = service.task.placement.kept_on() {
            if let Some(node) = view.nodes().get(node_id) {
                by_network.extend(networks(service).map(|name| (name.clone(), &**node)));
            }
            continue;
        }

        let all = view.nodes().iter().map(AsRef::as_ref);
        let nodes: Vec<&Node> = all
            .filter(|node: &&Node| !node.pending && condition_of(node) != NodeCondition::Gone)
            .filter(|node| data::suits(&service.task, node))
            .collect();
        let of_neighbour = networks(service)
            .filter_map(|name| by_network.get(name).copied())
            .find(|chosen| nodes.iter().any(|node| node.id == chosen.id));
        let known = known_node(view, service, &nodes).or(of_neighbour);
        let likely = nodes.iter().copied().min_by_key(|node| {
            let is_active = condition_of(node) == NodeCondition::Active;
            (
                !is_in_subnet(service, node),
                !is_active,
                node.meta.created_at,
            )
        });
        let Some(node) = known.or(likely) else {
            continue;
        };

        if known.is_none() && nodes.len() > 1 {
            warnings.push(format!(
                "service `{}` uses {what}, so it stays on {}; to choose another node, add the constraint `node.hostname == NAME`",
                service.name, node.description.hostname
            ));
        }
        service.task.placement.keep_on(&node.id);
        by_network.extend(networks(service).map(|name| (name.clone(), node)));
    }
    warnings
}

/// Returns the names of the networks of a node that a service is on.
fn networks(service: &ServiceSpec) -> impl Iterator<Item = &String> {
    let attachments = service.task.node_networks.iter();
    attachments.map(|on| &on.attachment.network)
}

/// Names the first thing that ties a service to a node.
fn what_binds(service: &ServiceSpec) -> Option<String> {
    let task = &service.task;
    let network = task.node_networks.first();

    network
        .map(|on| format!("network `{}` of a node", on.attachment.network))
        .or_else(|| Some(format!("the address {}", addresses(service).next()?)))
        .or_else(|| Some(format!("container `{}`", task.containers_of_node().next()?)))
}

/// Returns the addresses of a single node on which a service publishes ports.
fn addresses(service: &ServiceSpec) -> impl Iterator<Item = IpAddr> {
    let ports = service.endpoint.ports.iter();
    ports
        .filter_map(model::PortSpec::address)
        .filter(|address| !address.is_loopback() && !address.is_unspecified())
}

/// Returns the node that has the address of a service, or else the one that has had the service or
/// its data so far.
fn known_node<'a>(view: &View, service: &ServiceSpec, nodes: &[&'a Node]) -> Option<&'a Node> {
    let has_address =
        |node: &&Node| addresses(service).any(|address| node.status.address == address.to_string());
    if let Some(node) = nodes.iter().copied().find(has_address) {
        return Some(node);
    }

    let known = view.services().named(&service.name);
    let kept_on = known.and_then(|known| known.spec.task.placement.kept_on());
    let claims = view.claims_of(&service.name);
    let tasks = known.into_iter().flat_map(|known| view.tasks_of(&known.id));

    kept_on
        .into_iter()
        .chain(claims.map(|claim| data::node_of(view, claim)))
        .chain(
            tasks
                .filter(|task| task.is_live())
                .map(|task| task.node_id.as_str()),
        )
        .find_map(|id| nodes.iter().copied().find(|node| node.id == id))
}

/// Whether the host of a node is in a subnet that a service has an address in.
fn is_in_subnet(service: &ServiceSpec, node: &Node) -> bool {
    let networks = service.task.node_networks.iter();
    let subnets = networks
        .flat_map(|on| &on.network)
        .flat_map(|network| &network.subnets);
    let mut wanted = subnets
        .filter_map(|subnet| Some(IpAddr::V4(subnet.parse::<Ipv4Net>().ok()?.addr())))
        .chain(addresses(service));

    wanted.any(|address| {
        node.description.used_ranges.iter().any(|range| {
            let length = u8::try_from(range.prefix_length).unwrap_or(u8::MAX);
            Ipv4Net::new(Ipv4Addr::from(range.first), length)
                .is_ok_and(|used| ipnet::IpNet::V4(used).contains(&address))
        })
    })
}
