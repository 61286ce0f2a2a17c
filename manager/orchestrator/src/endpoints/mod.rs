//! Where the tasks of a service can be reached. This is computed from the store and never stored.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use model::site::SiteKeys;
use model::{
    Endpoint, EndpointAddress, EndpointRole, EndpointState, Network, Service, ServiceEndpoints,
    ServiceNetwork, Task, TaskState, http,
};
use store::View;

use crate::allocator::{self, INGRESS};

/// Nodes receive the labels of a service that begin with this.
const OPTION_PREFIX: &str = "mini.";
/// How a service is reached; `None` if it is on no network of the cluster.
pub fn of(view: &View, service: &Service) -> Option<ServiceEndpoints> {
    let networks: Vec<ServiceNetwork> = networks(view, service);
    if networks.is_empty() {
        return None;
    }
    let mut endpoints: Vec<Endpoint> = view
        .tasks_of(&service.id)
        .filter_map(|task| endpoint(view, service, task, state(view, task)?))
        .collect();
    let is_ready = |endpoint: &Endpoint| endpoint.state() == EndpointState::Ready;
    let has_ready = endpoints.iter().any(is_ready);
    if !has_ready {
        // Tasks of unreachable nodes may still work, so they are used if there are no others.
        let lost = view
            .tasks_of(&service.id)
            .filter(|task| is_lost(view, task));
        let draining = EndpointState::Draining;
        endpoints.extend(lost.filter_map(|task| endpoint(view, service, task, draining)));
    }
    endpoints.sort_by(|one, other| one.task_id.cmp(&other.task_id));
    let published_by = published_by(view, service, &endpoints).map(|network| network.id.clone());
    let given = service.allocation.ports.iter();
    let published = given.filter(|port| allocator::is_published(port) && port.published != 0);
    let ports = match published_by {
        Some(_) => published.cloned().collect(),
        None => Vec::new(),
    };
    let labels = http::with_maintenance(&service.spec.labels, service.maintenance.as_ref());
    let options = labels
        .iter()
        .filter(|(name, _)| name.starts_with(OPTION_PREFIX));
    let options = options.map(|(name, value)| {
        if http::names_secret(name) {
            (name.clone(), secret(view, service, value))
        } else {
            (name.clone(), value.clone())
        }
    });
    Some(ServiceEndpoints {
        service_id: service.id.clone(),
        name: service.spec.name.clone(),
        mode: service.spec.endpoint.mode,
        networks,
        ports,
        published_by: published_by.unwrap_or_default(),
        endpoints,
        starting: starting(view, service),
        awaits_successor: !has_ready && awaits_successor(view, service),
        balance_evenly: service.spec.endpoint.balance_evenly,
        prefer_local: service.spec.endpoint.prefer_local,
        drain_ms: service.spec.endpoint.drain_ms,
        options: options.collect(),
        site_keys: site_keys(view, service),
        standby: None,
        expected_page: None,
    })
}

fn starting(view: &View, service: &Service) -> Vec<Endpoint> {
    let mut endpoints: Vec<Endpoint> = view
        .tasks_of(&service.id)
        .filter(|task| is_coming(view, task) && task.status.state() == TaskState::Starting)
        .filter_map(|task| endpoint(view, service, task, EndpointState::default()))
        .collect();
    endpoints.sort_by(|one, other| one.task_id.cmp(&other.task_id));
    endpoints
}

/// Whether a task that has served was stopped on purpose, and its successor is on its way. A
/// service that keeps failing, or has no room, refuses connections instead.
fn awaits_successor(view: &View, service: &Service) -> bool {
    let tasks = || view.tasks_of(&service.id);
    let gives_way = |old: &Task, new: &Task| {
        old.slot == new.slot
            && old.status.running_since.is_some()
            && (old.draining_since.is_some() || old.status.state() == TaskState::Shutdown)
    };
    let mut successors = tasks().filter(|task| is_coming(view, task) && !task.is_restart);
    !tasks().any(|task| is_lost(view, task))
        && successors.any(|new| tasks().any(|old| gives_way(old, new)))
}

/// Whether a node is preparing or starting a task.
fn is_coming(view: &View, task: &Task) -> bool {
    let node = view.nodes().get(&task.node_id);
    node.is_some_and(|node| node.status.gets_traffic())
        && task.is_wanted()
        && task.status.state() < TaskState::Running
}

fn site_keys(view: &View, service: &Service) -> Option<SiteKeys> {
    let sites = http::Site::served(&service.spec).into_iter();
    let mut rules: Vec<_> = sites.map(|site| site.rules).collect();
    rules.retain(|rules| !rules.automatic.is_empty());
    if rules.is_empty() {
        return None;
    }
    Some(SiteKeys::of(
        &rules,
        view.cluster()?.issuer.as_ref()?,
        |name| view.certificates().get(name)?.pair.clone(),
    ))
}

/// The full name of a secret. A service of a stack may omit the stack's name.
fn secret(view: &View, service: &Service, name: &str) -> String {
    let stack = view.stacks().get(&service.stack_id);
    let whole = stack.map(|stack| format!("{}_{name}", stack.name));
    whole
        .filter(|whole| {
            view.secrets().named(name).is_none() && view.secrets().named(whole).is_some()
        })
        .unwrap_or_else(|| name.to_owned())
}

/// Whether a task receives new connections; `None` if it is not reachable.
pub fn state(view: &View, task: &Task) -> Option<EndpointState> {
    let node = view.nodes().get(&task.node_id)?;
    if !node.status.gets_traffic() || !task.is_live() || !task.status.routable {
        return None;
    }
    if task.draining_since.is_some() || task.desired_state() > TaskState::Running {
        return Some(EndpointState::Draining);
    }
    let serves =
        task.status.state() == TaskState::Running && task.desired_state() == TaskState::Running;
    serves.then_some(EndpointState::Ready)
}

fn networks(view: &View, service: &Service) -> Vec<ServiceNetwork> {
    let stack = view.stacks().get(&service.stack_id);
    let name = &service.spec.name;
    let within = stack.and_then(|stack| name.strip_prefix(&format!("{}_", stack.name)));
    let mut networks: Vec<ServiceNetwork> = Vec::new();
    for attachment in &service.spec.task.networks {
        let Some(network) = allocator::find_network(view, &attachment.network) else {
            continue;
        };
        let vips = service.allocation.vips.iter();
        let vip = vips.filter(|vip| vip.network_id == network.id);
        let vip = vip.map(|vip| vip.address.clone()).next();
        let mut names: Vec<String> = Vec::new();
        // Services share this network only for published ports, so they don't find each other by
        // name there.
        if attachment.network != INGRESS {
            let within = within.filter(|_| !attachment.hides_service_name);
            let all = std::iter::once(name.as_str()).chain(within);
            for name in all.chain(attachment.aliases.iter().map(String::as_str)) {
                if !names.iter().any(|known| known == name) {
                    names.push(name.to_owned());
                }
            }
        }
        networks.push(ServiceNetwork {
            network_id: network.id.clone(),
            vip: vip.unwrap_or_default(),
            names,
        });
    }
    networks
}

/// Whether a task received requests before its node stopped answering.
fn is_lost(view: &View, task: &Task) -> bool {
    let node = view.nodes().get(&task.node_id);
    node.is_some_and(|node| !node.status.gets_traffic()) && task.is_live() && task.status.routable
}

fn endpoint(view: &View, service: &Service, task: &Task, state: EndpointState) -> Option<Endpoint> {
    // On each network, the IPv4 address comes first.
    let addresses: BTreeSet<(String, IpAddr)> = task
        .status
        .addresses
        .iter()
        .filter_map(|known| {
            let address: IpAddr = known.address.parse().ok()?;
            let network = allocator::find_network(view, &known.network)?;
            Some((network.id.clone(), address))
        })
        .collect();
    if addresses.is_empty() {
        return None;
    }
    let address = |(network_id, address): (String, IpAddr)| EndpointAddress {
        network_id,
        address: address.to_string(),
    };
    let mut ports = service.spec.endpoint.ports.iter();
    let is_served = ports.any(|port| port.mode() == model::PublishMode::Http);
    let revision = view.revision(&service.id, task.revision);
    let role = if state == EndpointState::Ready || is_lost(view, task) {
        EndpointRole::Active
    } else if task.reserved_until().is_some() {
        EndpointRole::Reserve
    } else {
        EndpointRole::Withdrawn
    };
    Some(Endpoint {
        role: role.into(),
        version: revision
            .filter(|_| is_served)
            .map(|revision| revision.version()),
        task_id: task.id.clone(),
        name: task.name(&service.spec.name),
        hostname: hostname(view, service, task).unwrap_or_default(),
        container_name: container_name(view, service, task).unwrap_or_default(),
        node_id: task.node_id.clone(),
        state: state.into(),
        addresses: addresses.into_iter().map(address).collect(),
    })
}

/// Returns the name that Docker Compose would give to the container of a task; `None` if it has
/// Swarm's names, or runs a one-off command.
pub fn container_name(view: &View, service: &Service, task: &Task) -> Option<String> {
    let spec = &view.revision(&service.id, task.revision)?.task;
    let naming = spec.naming.as_ref().filter(|_| spec.one_off.is_none())?;
    let stack = &view.stacks().get(&service.stack_id)?.name;
    let short = model::short_name(stack, &service.spec.name);
    Some(naming.container(stack, short, task.slot))
}

/// The host name that the service gives to a task, as its node expands it.
fn hostname(view: &View, service: &Service, task: &Task) -> Option<String> {
    let template = &view
        .revision(&service.id, task.revision)?
        .task
        .container
        .hostname;
    let node = view
        .nodes()
        .get(&task.node_id)
        .filter(|_| !template.is_empty())?;
    let name = format!("{}.{}", task.name(&service.spec.name), task.id);
    let values = model::template::TemplateValues {
        service: (&service.id, &service.spec.name),
        task: (&task.id, &name),
        slot: &match task.slot {
            0 => node.id.clone(),
            slot => slot.to_string(),
        },
        node: (&node.id, &node.description.hostname),
    };
    values.expand(template).ok()
}

/// The network through which published ports reach tasks; `None` if nothing is published or no
/// network leads there. While no task is ready on the new network, it is the one that the existing
/// tasks use.
fn published_by<'a>(
    view: &'a View,
    service: &Service,
    endpoints: &[Endpoint],
) -> Option<&'a Arc<Network>> {
    if !allocator::publishes(&service.spec) {
        return None;
    }
    let wanted = allocator::ingress_network(view, &service.spec.task);
    let serves = |network: &Network| {
        let ready = endpoints
            .iter()
            .filter(|endpoint| endpoint.state() == EndpointState::Ready);
        ready
            .flat_map(|endpoint| &endpoint.addresses)
            .any(|address| address.network_id == network.id)
    };
    if wanted.is_some_and(|network| serves(network)) {
        return wanted;
    }
    let leads = |id: &str| {
        let network = view.networks().get(id)?;
        (!network.spec.internal && serves(network)).then_some(network)
    };
    let addresses = endpoints.iter().flat_map(|endpoint| &endpoint.addresses);
    addresses
        .filter_map(|address| leads(&address.network_id))
        .next()
        .or(wanted)
}

#[cfg(test)]
mod tests;
