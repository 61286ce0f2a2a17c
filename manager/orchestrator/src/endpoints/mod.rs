//! Where the tasks of a service can be reached. This is computed from the store and never stored.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use model::site::SiteKeys;
use model::{
    Endpoint, EndpointAddress, EndpointRole, EndpointState, Health, MemberEndpoint, MemberState,
    Network, PortSpec, Service, ServiceEndpoints, ServiceNetwork, ServiceSpec, StandbySide, Task,
    TaskState, http,
};
use store::View;

use crate::allocator::{self, INGRESS};
use crate::service::slots::{Slots, may_live};
use crate::sides::{Part, Routes};

/// Nodes receive the labels of a service that begin with this.
const OPTION_PREFIX: &str = "mini.";

/// The number of characters of a container's ID that are its default host name.
const SHORT_ID_LENGTH: usize = 12;

/// How a service is reached; `None` if it is on no network of the cluster.
pub fn of(view: &View, service: &Service) -> Option<ServiceEndpoints> {
    let part = Part::of(view, service);
    let (routes, standby_routes) = part.routes();
    let specs: Vec<&ServiceSpec> = [routes, standby_routes]
        .into_iter()
        .flatten()
        .map(|routes| routes.spec)
        .collect();
    let networks = networks(view, service, &specs);
    if networks.is_empty() {
        return None;
    }

    let all = Slots::of(view, &service.id);
    let (standing_by, current) = all.partition(|task| part.stands_by(task) && !is_leaving(task));
    let mut endpoints = reachable(view, service, &current);
    let has_ready = endpoints.iter().any(is_ready);
    if !has_ready {
        // Tasks of unreachable nodes may still work, so they are used if there are no others.
        let lost = current.tasks().iter().filter(|task| is_lost(view, task));
        let draining = EndpointState::Draining;
        endpoints.extend(lost.filter_map(|task| endpoint(view, service, task, draining)));
        endpoints.sort_by(|one, other| one.task_id.cmp(&other.task_id));
    }

    let published_by = published_by(view, &specs, &endpoints).map(|network| network.id.clone());
    let ports_of = |routes: Option<Routes<'_>>| -> Vec<PortSpec> {
        let given = routes.filter(|_| published_by.is_some()).into_iter();
        given
            .flat_map(|routes| routes.ports)
            .filter(|port| allocator::is_published(port) && port.published != 0)
            .cloned()
            .collect()
    };
    let callers = part.standby_callers();
    let standby = (standby_routes.is_some() || !callers.is_empty()).then(|| {
        // The tasks of a service without a route are probed, although its name leads to them.
        let probed = if part.is_unrouted() {
            &current
        } else {
            &standing_by
        };
        StandbySide {
            callers,
            endpoints: reachable(view, service, probed),
            starting: starting(view, service, &standing_by),
            ports: ports_of(standby_routes),
            options: standby_routes
                .map(|routes| options(view, service, routes.spec))
                .unwrap_or_default(),
        }
    });

    let (coming, _) = current.partition(|task| !part.is_retired(task));
    Some(ServiceEndpoints {
        service_id: service.id.clone(),
        name: service.spec.name.clone(),
        mode: service.spec.endpoint.mode,
        networks,
        ports: ports_of(routes),
        published_by: published_by.unwrap_or_default(),
        endpoints,
        starting: starting(view, service, &coming),
        awaits_successor: !has_ready && awaits_successor(view, &coming),
        balance_evenly: service.spec.endpoint.balance_evenly,
        prefer_local: service.spec.endpoint.prefer_local,
        drain_ms: service.spec.endpoint.drain_ms,
        options: options(
            view,
            service,
            routes.map_or(&service.spec, |routes| routes.spec),
        ),
        site_keys: site_keys(view, &specs),
        standby,
        expected_page: part
            .expected_page()
            .or_else(|| crate::moves::expected_page(view, service)),
        members: all
            .iter()
            .filter_map(|slot| member(view, service, slot))
            .collect(),
    })
}

/// Describes a slot whose tasks have addresses of their own. These lead to the oldest task that may
/// run, so they reach its successor's node just before that starts.
fn member(view: &View, service: &Service, slot: &[&Task]) -> Option<MemberEndpoint> {
    let newest_first = || slot.iter().rev();
    let task = slot
        .iter()
        .find(|task| may_live(view, task))
        .or_else(|| newest_first().find(|task| !task.node_id.is_empty()))
        .or(slot.last())
        .filter(|task| !task.own_addresses.is_empty())?;

    // An address that the service has given up may be another one's when the task has ended.
    let mut addresses = task.own_addresses.clone();
    if task.status.state().is_final() {
        addresses.retain(|own| service.allocation.addresses().any(|kept| kept == own));
    }
    let node = view.nodes().get(&task.node_id);
    let state = match node {
        Some(node) if task.is_live() && node.status.gets_traffic() => MemberState::Live,
        Some(_) if task.is_live() => MemberState::Lost,
        _ => MemberState::Absent,
    };

    Some(MemberEndpoint {
        names: member_names(view, service, task),
        addresses,
        node_id: task.node_id.clone(),
        state: state.into(),
        is_whole_service: task.slot == 1 && crate::data::slot_count(service) == 1,
    })
}

/// Returns all names that a member may tell its peers.
fn member_names(view: &View, service: &Service, task: &Task) -> Vec<String> {
    // Without a host name, a container has the start of its ID. Its node reports that, and must
    // not be able to claim any other name.
    let short_id = task
        .status
        .container_id
        .get(..SHORT_ID_LENGTH)
        .filter(|id| id.bytes().all(|byte| byte.is_ascii_hexdigit()));
    let host = hostname(view, service, task).or(short_id.map(str::to_owned));
    let revision = view.revision(&service.id, task.revision);
    let domain = revision.map(|revision| &revision.task.container.domainname);
    let qualified = host
        .as_ref()
        .zip(domain.filter(|domain| !domain.is_empty()))
        .map(|(host, domain)| format!("{host}.{domain}"));

    let names = [host, qualified, container_name(view, service, task)];
    names.into_iter().flatten().collect()
}

fn is_ready(endpoint: &Endpoint) -> bool {
    endpoint.state() == EndpointState::Ready
}

fn is_leaving(task: &Task) -> bool {
    task.draining_since.is_some() || task.desired_state() > TaskState::Running
}

/// Returns the endpoints of those tasks that are ready or draining.
fn reachable(view: &View, service: &Service, tasks: &Slots<'_>) -> Vec<Endpoint> {
    let part = Part::of(view, service);
    let tasks = tasks.tasks().iter();
    let mut endpoints: Vec<Endpoint> = tasks
        .filter_map(|task| endpoint(view, service, task, state_on_own_side(view, part, task)?))
        .collect();
    endpoints.sort_by(|one, other| one.task_id.cmp(&other.task_id));
    endpoints
}

/// Returns the labels that nodes get.
fn options(view: &View, service: &Service, spec: &ServiceSpec) -> BTreeMap<String, String> {
    let mut labels = http::with_maintenance(&spec.labels, service.maintenance.as_ref());
    labels.retain(|name, _| name.starts_with(OPTION_PREFIX));
    for (_, value) in labels
        .iter_mut()
        .filter(|(name, _)| http::names_secret(name))
    {
        *value = secret(view, service, value);
    }
    labels
}

fn starting(view: &View, service: &Service, tasks: &Slots<'_>) -> Vec<Endpoint> {
    let mut endpoints: Vec<Endpoint> = tasks
        .tasks()
        .iter()
        .filter(|task| {
            let is_starting = is_coming(view, task) && task.status.state() == TaskState::Starting;
            is_starting || awaits_peers(view, task)
        })
        .filter_map(|task| endpoint(view, service, task, EndpointState::default()))
        .collect();
    endpoints.sort_by(|one, other| one.task_id.cmp(&other.task_id));
    endpoints
}

/// Whether a member of a group runs on although it is unhealthy. Its peers have to reach it.
fn awaits_peers(view: &View, task: &Task) -> bool {
    let node = view.nodes().get(&task.node_id);
    node.is_some_and(|node| node.status.gets_traffic())
        && task.may_be_unhealthy()
        && task.status.state() == TaskState::Running
        && task.status.health() == Health::Unhealthy
}

/// Whether a task that has served was stopped on purpose, and its successor is on its way. A
/// service that keeps failing, or has no room, refuses connections instead.
fn awaits_successor(view: &View, slots: &Slots<'_>) -> bool {
    let tasks = || slots.tasks().iter();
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

fn site_keys(view: &View, specs: &[&ServiceSpec]) -> Option<SiteKeys> {
    let sites = specs.iter().flat_map(|spec| http::Site::served(spec));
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

/// Whether a task receives new connections; `None` if it is not reachable, or only from the
/// standby side of a release.
pub fn state(view: &View, task: &Task) -> Option<EndpointState> {
    let part = Part::of(view, view.services().get(&task.service_id)?);
    state_on_own_side(view, part, task).filter(|_| !part.stands_by(task) || is_leaving(task))
}

fn state_on_own_side(view: &View, part: Part<'_>, task: &Task) -> Option<EndpointState> {
    let node = view.nodes().get(&task.node_id)?;
    if !node.status.gets_traffic() || !task.is_live() || !task.status.routable {
        return None;
    }
    if is_leaving(task) || part.is_retired(task) {
        return Some(EndpointState::Draining);
    }
    let serves =
        task.status.state() == TaskState::Running && task.desired_state() == TaskState::Running;
    serves.then_some(EndpointState::Ready)
}

/// Returns the networks of a service. It has the aliases of all `specs` there.
fn networks(view: &View, service: &Service, specs: &[&ServiceSpec]) -> Vec<ServiceNetwork> {
    let stack = view.stacks().get(&service.stack_id);
    let name = model::swarm_name(&service.spec.name);
    let within = stack.map(|stack| model::short_name(&stack.name, &service.spec.name));
    let within = within.filter(|short| *short != service.spec.name);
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
            let aliases = specs
                .iter()
                .flat_map(|spec| &spec.task.networks)
                .filter(|other| other.network == attachment.network)
                .chain([attachment])
                .flat_map(|other| &other.aliases);
            for name in all.chain(aliases.map(String::as_str)) {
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
    let node = view.nodes().get(&task.node_id);
    if template.is_empty() || (node.is_none() && template.contains(".Node.")) {
        return None;
    }

    let service_name = model::swarm_name(&service.spec.name);
    let name = format!("{}.{}", task.name(&service_name), task.id);
    let values = model::template::TemplateValues {
        service: (&service.id, &service_name),
        task: (&task.id, &name),
        slot: &match task.slot {
            0 => task.node_id.clone(),
            slot => slot.to_string(),
        },
        node: (
            &task.node_id,
            node.map_or("", |node| &node.description.hostname),
        ),
    };
    values.expand(template).ok()
}

/// The network through which published ports reach tasks; `None` if nothing is published or no
/// network leads there. While no task is ready on the new network, it is the one that the existing
/// tasks use.
fn published_by<'a>(
    view: &'a View,
    specs: &[&ServiceSpec],
    endpoints: &[Endpoint],
) -> Option<&'a Arc<Network>> {
    let spec = specs.iter().find(|spec| allocator::publishes(spec))?;
    let wanted = allocator::ingress_network(view, &spec.task);
    let serves = |network: &Network| {
        let ready = endpoints.iter().filter(|endpoint| is_ready(endpoint));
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
