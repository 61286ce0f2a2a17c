//! Checks services before they are stored. An error says what to write instead. Settings that
//! probably don't do what is expected cause a warning.

mod container;
mod http;
mod mistake;
mod task;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;

use model::{
    Autoscale, EndpointMode, Node, PortProtocol, PortSpec, PublishMode, RestartCondition, Service,
    ServiceMode, ServiceSpec, UpdateConfig,
};
use spec::port::Protocol;
use spec::schedule::Schedule;
use spec::{ContainerConfig, own_ports};
use store::{Change, View};

use crate::constraint::{Constraint, Key};
use crate::{allocator, data, volumes};
use mistake::{MAX_NAME_LENGTH, MAX_REPLICAS, ValidationError};

/// A service that is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", named(.name, .why))]
pub struct InvalidService {
    /// Its name, which may be empty.
    pub name: String,
    /// The first rule that it breaks, and what to change.
    pub why: String,
}

spec::into_message!(InvalidService);

/// Returns warnings about a service. The error says what to change. Networks, secrets and configs
/// are looked up in the view.
pub fn service(view: &View, spec: &ServiceSpec) -> Result<Vec<String>, InvalidService> {
    let mut warnings = Vec::new();
    check_all(view, spec, &mut warnings).map_err(|why| InvalidService {
        name: spec.name.clone(),
        why: why.to_string(),
    })?;
    Ok(warnings
        .iter()
        .map(|text| named(&spec.name, text))
        .collect())
}

/// Checks the changes with which a service returns to an earlier specification. That was valid
/// once, so only what has happened to its volumes since then matters. Returns warnings.
pub fn rollback(
    view: &View,
    service: &Service,
    changes: &[Change],
) -> Result<Vec<String>, InvalidService> {
    let name = &service.spec.name;
    let mut warnings = volumes::ended_protection(view, changes);
    if let Some(restored) = crate::plan::after(view, changes)
        .services()
        .get(&service.id)
    {
        data::check_owner(view, &restored.spec).map_err(|why| InvalidService {
            name: name.clone(),
            why: why.to_string(),
        })?;
        let left = data::left_behind(view, &restored.spec);
        warnings.extend(left.iter().map(|text| named(name, text)));
    }
    Ok(warnings)
}

fn named(service: &str, text: &str) -> String {
    match service {
        "" => text.to_owned(),
        name => format!("service `{name}`: {text}"),
    }
}

fn check_all(
    view: &View,
    spec: &ServiceSpec,
    warnings: &mut Vec<String>,
) -> Result<(), ValidationError> {
    name(view, spec)?;
    mode(spec)?;
    if spec.is_one_off() {
        return Err(ValidationError::OneOff);
    }
    if spec
        .labels
        .contains_key(ContainerConfig::CLOUD_METADATA_LABEL)
    {
        return Err(ValidationError::CloudMetadataOfService);
    }
    container::project_files(&spec.task.container)?;
    container::resources(&spec.task.resources)?;
    spec.task.container.config(&spec.task.resources)?;
    container::files_of(view, &spec.task.container)?;
    container::log(&spec.task.container, warnings)?;
    placement(view, spec, warnings)?;
    data::check(view, spec, warnings)?;
    volumes::check(view, spec, warnings)?;
    networks(view, spec, warnings)?;
    task::check(view, spec, warnings)?;
    addresses(spec)?;
    ports(view, spec)?;
    http::check(view, spec, warnings)?;
    restart(spec, warnings);
    for (what, config) in [("update", &spec.update), ("rollback", &spec.rollback)] {
        if let Some(config) = config {
            update(what, config, spec, warnings)?;
        }
    }
    canary(spec, warnings)?;
    dependencies(spec)?;
    gate(spec)?;
    if let Some(autoscale) = &spec.autoscale {
        autoscaling(autoscale, spec, warnings)?;
    }
    schedule(spec)?;
    container::warn(spec, warnings);
    Ok(())
}

fn name(view: &View, spec: &ServiceSpec) -> Result<(), ValidationError> {
    let stack = spec.labels.get(model::STACK_LABEL);
    let name = match spec.name.split_once('/') {
        Some((start, short)) if stack.is_some_and(|stack| stack == start) => short,
        _ => &spec.name,
    };

    let letters = |letter: char| letter.is_ascii_alphanumeric() || "_.-".contains(letter);
    if name.is_empty() {
        return Err(ValidationError::NoName);
    }
    if !name.starts_with(|first: char| first.is_ascii_alphanumeric()) || !name.chars().all(letters)
    {
        return Err(ValidationError::InvalidName);
    }
    let length = spec.name.len();
    if length > MAX_NAME_LENGTH {
        return Err(ValidationError::NameTooLong { length });
    }

    // Both would have the same name in DNS, and the same anonymous volumes.
    match view.service_spelled(&spec.name) {
        Some(other) if other.spec.name != spec.name => Err(ValidationError::SameInSwarm {
            other: other.spec.name.clone(),
        }),
        _ => Ok(()),
    }
}

fn mode(spec: &ServiceSpec) -> Result<(), ValidationError> {
    let few = |what: &str, number: u64| {
        if number > MAX_REPLICAS {
            Err(ValidationError::TooManyTasks {
                what: what.to_owned(),
                number,
            })
        } else {
            Ok(())
        }
    };
    match &spec.mode {
        None => Err(ValidationError::NoMode),
        Some(ServiceMode::Replicated(mode)) => few("the number of replicas", mode.replicas),
        Some(ServiceMode::ReplicatedJob(mode)) => {
            few("the number of completions", mode.completions)
        }
        Some(ServiceMode::Global(_) | ServiceMode::GlobalJob(_)) => Ok(()),
    }
}

fn placement(
    view: &View,
    spec: &ServiceSpec,
    warnings: &mut Vec<String>,
) -> Result<(), ValidationError> {
    let placement = &spec.task.placement;
    let constraints = placement.constraints.iter();
    let constraints: Vec<Constraint> = constraints
        .map(|expression| Constraint::parse(expression))
        .collect::<Result<_, _>>()?;
    let fits = |node: &Arc<Node>| {
        constraints
            .iter()
            .all(|constraint| constraint.matches(node))
    };
    // Replicas that find no node say so. A global service has no task that could.
    if spec.is_global() && view.nodes().iter().next().is_some() && !view.nodes().iter().any(fits) {
        warnings.push("no node satisfies its constraints, so it has no task".to_owned());
    }
    for preference in &placement.preferences {
        Key::parse(&preference.over)
            .map_err(|error| ValidationError::InvalidPreference { error })?;
    }
    if placement.max_replicas_per_node > 0 && spec.is_global() {
        return Err(ValidationError::MaxReplicasOfGlobal);
    }
    if !placement.preferences.is_empty() && spec.is_global() {
        warnings.push("spread preferences have no effect on a global service".to_owned());
    }
    if placement.rebalance && !matches!(spec.mode, Some(ServiceMode::Replicated(_))) {
        return Err(ValidationError::RebalanceNeedsReplicas);
    }
    Ok(())
}

fn networks(
    view: &View,
    spec: &ServiceSpec,
    warnings: &mut Vec<String>,
) -> Result<(), ValidationError> {
    let attached = &spec.task.networks;
    let mut seen = BTreeSet::new();
    for attachment in attached {
        let name = attachment.network.as_str();
        let id = match name {
            "" => return Err(ValidationError::UnnamedNetwork),
            "host" | "none" if attached.len() > 1 => {
                return Err(ValidationError::ExclusiveNetwork {
                    name: name.to_owned(),
                });
            }
            // It is created when the first service is attached to it.
            "host" | "none" | allocator::INGRESS => name,
            name => match view
                .networks()
                .named(name)
                .or_else(|| view.networks().get(name))
            {
                Some(network) => network.id.as_str(),
                None => {
                    return Err(ValidationError::NoSuchNetwork {
                        name: name.to_owned(),
                    });
                }
            },
        };
        if !seen.insert(id) {
            return Err(ValidationError::NetworkTwice {
                name: name.to_owned(),
            });
        }
    }
    let of_the_node = attached
        .iter()
        .map(|attachment| attachment.network.as_str())
        .find(|name| matches!(*name, "host" | "none"));
    if let Some(name) = of_the_node
        && !spec.endpoint.ports.is_empty()
    {
        warnings.push(format!("its ports are not published on network `{name}`"));
    }
    Ok(())
}

/// Addresses that a service asks for.
fn addresses(spec: &ServiceSpec) -> Result<(), ValidationError> {
    for (network, address) in &spec.endpoint.addresses {
        if address.parse::<Ipv4Addr>().is_err() {
            return Err(ValidationError::InvalidAddress {
                address: address.to_owned(),
                network: network.to_owned(),
            });
        }
        if !allocator::attached_networks(&spec.task).any(|attached| attached == network) {
            return Err(ValidationError::AddressWithoutNetwork {
                address: address.to_owned(),
                network: network.to_owned(),
            });
        }
        if spec.endpoint.mode() == EndpointMode::Dnsrr {
            return Err(ValidationError::AddressWithoutVip {
                address: address.to_owned(),
                network: network.to_owned(),
            });
        }
    }
    Ok(())
}

fn ports(view: &View, spec: &ServiceSpec) -> Result<(), ValidationError> {
    let mut seen = BTreeSet::new();
    for (index, port) in spec.endpoint.ports.iter().enumerate() {
        if !(1..=65_535).contains(&port.target) {
            return Err(ValidationError::InvalidTargetPort { port: port.target });
        }
        port.check_host_ip()
            .map_err(|why| ValidationError::InvalidHostIp {
                port: port.target,
                why,
            })?;
        let Ok(on_node) = u16::try_from(port.published) else {
            return Err(ValidationError::InvalidPublishedPort {
                port: port.published,
            });
        };
        match (port.mode(), port.protocol()) {
            (PublishMode::Http, _) => own_ports::check_for_ingress(on_node)?,
            (_, PortProtocol::Tcp) => own_ports::check_on_node(on_node, Protocol::Tcp)?,
            (_, PortProtocol::Udp) => own_ports::check_on_node(on_node, Protocol::Udp)?,
            (_, PortProtocol::Sctp) => {}
        }
        let number = (port.protocol, port.published);
        let collides = |other: &PortSpec| {
            (other.protocol, other.published) == number && !port.fits_beside(other)
        };
        if port.published != 0 && spec.endpoint.ports[..index].iter().any(collides) {
            return Err(ValidationError::PublishedTwice {
                port: port_text(port),
            });
        }
        if !seen.insert((number, port.target, port.mode, &port.host_ip)) {
            return Err(ValidationError::TargetPublishedTwice {
                port: port.target,
                protocol: protocol(port).to_owned(),
            });
        }
        if port.mode() == PublishMode::Http && port.protocol() != PortProtocol::Tcp {
            return Err(ValidationError::HttpWithoutTcp {
                port: port_text(port),
            });
        }
        if allocator::is_published(port) {
            if spec.endpoint.mode() == EndpointMode::Dnsrr {
                return Err(ValidationError::PublishedWithoutVip {
                    port: port_text(port),
                });
            }
            if let Some(other) = port_owner(view, spec, port) {
                return Err(allocator::port_taken_error(port, other).into());
            }
        }
    }
    Ok(())
}

/// `80` or `53/udp`; the container port if the published one is chosen later.
fn port_text(port: &PortSpec) -> String {
    let number = match port.published {
        0 => port.target,
        published => published,
    };
    match port.protocol() {
        PortProtocol::Tcp => number.to_string(),
        _ => format!("{number}/{}", protocol(port)),
    }
}

fn protocol(port: &PortSpec) -> &'static str {
    match port.protocol() {
        PortProtocol::Tcp => "tcp",
        PortProtocol::Udp => "udp",
        PortProtocol::Sctp => "sctp",
    }
}

/// Returns the name of another service that has published the same port on every node.
fn port_owner<'a>(view: &'a View, spec: &ServiceSpec, port: &PortSpec) -> Option<&'a str> {
    let same = |held: &PortSpec| {
        port.published != 0
            && !(allocator::is_shareable(held) && allocator::is_shareable(port))
            && (held.protocol, held.published) == (port.protocol, port.published)
    };
    let other = view.services().iter().find(|service| {
        service.spec.name != spec.name
            && !service.removing
            && allocator::kept_ports(service).iter().flatten().any(same)
    });
    other.map(|service| service.spec.name.as_str())
}

fn restart(spec: &ServiceSpec, warnings: &mut Vec<String>) {
    let restart = &spec.task.restart;
    let paced = restart.max_attempts > 0 || restart.window_ms > 0 || restart.delay_ms > 0;
    if restart.condition() == RestartCondition::None && paced {
        warnings.push(
            "restart delay, attempts and window have no effect when tasks are never restarted"
                .to_owned(),
        );
    }
    if restart.window_ms > 0 && restart.max_attempts == 0 {
        warnings
            .push("a restart window has no effect without a number of restart attempts".to_owned());
    }
}

fn update(
    what: &str,
    config: &UpdateConfig,
    spec: &ServiceSpec,
    warnings: &mut Vec<String>,
) -> Result<(), ValidationError> {
    if !(0.0..=1.0).contains(&config.max_failure_ratio) {
        return Err(ValidationError::InvalidFailureRatio {
            what: what.to_owned(),
            ratio: config.max_failure_ratio,
        });
    }
    if what == "rollback" && config.failure_action() == model::FailureAction::Rollback {
        return Err(ValidationError::RollbackOfRollback);
    }
    if spec.is_job() {
        warnings.push(format!(
            "the {what} config has no effect on a job, because an update starts the job again"
        ));
    }
    Ok(())
}

fn canary(spec: &ServiceSpec, warnings: &mut Vec<String>) -> Result<(), ValidationError> {
    let Some(canary) = &spec.canary else {
        return Ok(());
    };
    if spec.is_job() {
        return Err(ValidationError::CanaryOfJob);
    }
    if canary.replicas == 0 {
        return Err(ValidationError::EmptyCanary);
    }
    if let Some(ServiceMode::Replicated(mode)) = &spec.mode
        && spec.autoscale.is_none()
        && (1..=canary.replicas).contains(&mode.replicas)
    {
        warnings.push(format!(
            "all of its {} replicas are canaries, so no task waits for them",
            mode.replicas
        ));
    }
    Ok(())
}

fn dependencies(spec: &ServiceSpec) -> Result<(), ValidationError> {
    let mut seen = BTreeSet::new();
    for dependency in &spec.depends_on {
        let name = dependency.service.as_str();
        if name.is_empty() {
            return Err(ValidationError::UnnamedDependency);
        }
        if name == spec.name {
            return Err(ValidationError::DependsOnItself {
                name: name.to_owned(),
            });
        }
        if !seen.insert(name) {
            return Err(ValidationError::DependencyTwice {
                name: name.to_owned(),
            });
        }
    }
    Ok(())
}

fn gate(spec: &ServiceSpec) -> Result<(), ValidationError> {
    let most = match (&spec.mode, &spec.autoscale) {
        (Some(ServiceMode::Replicated(_)), Some(autoscale)) => autoscale.max,
        (Some(ServiceMode::Replicated(mode)), None) => mode.replicas,
        _ => return Ok(()),
    };
    if most > 0 && spec.gate.min_healthy > most {
        return Err(ValidationError::MinHealthyTooHigh {
            least: spec.gate.min_healthy,
            most,
        });
    }
    Ok(())
}

fn autoscaling(
    autoscale: &Autoscale,
    spec: &ServiceSpec,
    warnings: &mut Vec<String>,
) -> Result<(), ValidationError> {
    let Some(ServiceMode::Replicated(mode)) = &spec.mode else {
        return Err(ValidationError::AutoscaleNeedsReplicas);
    };
    let min = autoscale.min;
    let max = autoscale.max;
    if max == 0 || max > MAX_REPLICAS {
        return Err(ValidationError::InvalidAutoscaleMaximum { max });
    }
    if min > max {
        return Err(ValidationError::AutoscaleMinimumTooHigh { min, max });
    }
    let targets = [
        ("cpu", autoscale.cpu),
        ("memory", autoscale.memory),
        ("requests per second", autoscale.requests_per_second),
    ];
    for (what, target) in targets {
        if !target.is_finite() || target < 0.0 {
            return Err(ValidationError::InvalidAutoscaleTarget { what, target });
        }
    }
    if targets.iter().all(|(_, target)| *target == 0.0) {
        return Err(ValidationError::NoAutoscaleTarget);
    }
    let resources = &spec.task.resources;
    let memory = resources
        .reservations
        .memory_bytes
        .max(resources.limits.memory_bytes);
    if autoscale.memory > 0.0 && memory == 0 {
        return Err(ValidationError::AutoscaleWithoutMemory);
    }
    let mut ports = spec.endpoint.ports.iter();
    if autoscale.requests_per_second > 0.0 && ports.all(|port| port.mode() != PublishMode::Http) {
        warnings.push(
            "requests are counted only on ports with mode http, and it has none, so it is not scaled by requests"
                .to_owned(),
        );
    }
    if mode.replicas < min || mode.replicas > max {
        warnings.push(format!(
            "{} replicas are outside the range of autoscaling, {min} to {max}",
            mode.replicas
        ));
    }
    Ok(())
}

fn schedule(spec: &ServiceSpec) -> Result<(), ValidationError> {
    if spec.is_triggered() && !spec.is_job() {
        return Err(ValidationError::ScheduleNeedsJob);
    }
    for schedule in spec.schedules() {
        Schedule::parse(&schedule.cron).map_err(|error| ValidationError::InvalidSchedule {
            schedule: schedule.cron,
            error,
        })?;
    }
    Ok(())
}
