//! From a task to what the engine needs to create its container. Pure.

use std::collections::BTreeMap;

use engine::{
    DEPENDENCIES_LABEL, RESTART_LABEL, Release, RunSpec, SERVICE_ID_LABEL, SERVICE_NAME_LABEL,
    Stdio, TASK_LABEL,
};
use jiff::Timestamp;
use model::template::TemplateValues;
use model::{
    ContainerSpec, Dependency, MountedFile, PortProtocol, PublishMode, Share, TaskSpec, short_name,
};
use safeguards::writer::WriteAccess;
use service_container::{ComposeLabels, Role};
use spec::mount::MountSpec;
use spec::network::{DEFAULT_NETWORK, NetworkAttach};
use spec::port::{PortSpec, Protocol};

use super::NodeInfo;
use super::memory_files::MemoryFile;
use crate::assigned_task::AssignedTask;
use crate::failure::Failure;

/// Its value is `<service>.<slot>.<task id>`.
pub(super) const TASK_NAME_LABEL: &str = "mini.task.name";
/// The name that Docker Compose would give the container. It has it while no other does.
pub(super) const COMPOSE_NAME_LABEL: &str = "mini.task.container-name";

/// What the engine needs to create the container of a task. `containers` has the containers of its
/// [owners](model::Task::owners), by the names of their services.
pub(super) fn run_spec(
    assigned: &AssignedTask,
    node: &NodeInfo,
    files: &[MemoryFile],
    containers: &BTreeMap<String, String>,
) -> Result<RunSpec, Failure> {
    let revision = &assigned.revision;
    let name = assigned.container_name();

    let fill = |values: &TemplateValues<'_>| filled_in(&revision.task.container, values);
    let task = TaskSpec {
        container: with_template_values(assigned, node, fill)?,
        ..revision.task.clone()
    };
    let container_of = |share: &Share| {
        let of_service = share.service().and_then(|service| containers.get(service));
        of_service.unwrap_or(&share.owner).clone()
    };
    let mut spec = service_container::run_spec(&task, container_of)
        .map_err(|why| Failure::Invalid(why.to_string()))?;

    spec.container.labels.extend(labels(assigned, node, &name));
    spec.container.mounts.extend(files.iter().map(memory_file));
    name_networks(assigned, &mut spec.networks)?;

    Ok(RunSpec {
        write_access: with_template_values(assigned, node, |values| {
            write_access(assigned, values)
        })?,
        name: Some(name),
        of_cluster: true,
        release: Some(Release {
            version: revision.version(),
            time: Timestamp::from(revision.meta.created_at),
        }),
        ports: ports(assigned)?,
        ..spec
    })
}

/// Returns the labels that Docker Compose would give the container; none if it has Swarm's.
pub(super) fn compose_labels(assigned: &AssignedTask, image_id: &str) -> BTreeMap<String, String> {
    let spec = &assigned.revision.task;
    let Some((naming, (stack, service))) = spec.naming.as_ref().zip(assigned.names_in_stack())
    else {
        return BTreeMap::new();
    };

    let (service, role) = match &spec.one_off {
        Some(one_off) => (short_name(stack, &one_off.service), Role::OneOff),
        None => (service, Role::Replica(assigned.task.slot.max(1))),
    };
    // A node only knows the names of the dependencies.
    let dependency = |service: &String| Dependency {
        service: service.clone(),
        ..Dependency::default()
    };
    let dependencies: Vec<_> = assigned.task.dependencies.iter().map(dependency).collect();

    let labels = ComposeLabels {
        application: stack,
        service,
        role,
        origin: &naming.origin,
        dependencies: &dependencies,
        image_id,
        hash: &assigned.revision.id,
    };
    labels.to_map()
}

/// Returns what a task's streams are connected to at its start.
pub(super) fn stdio(assigned: &AssignedTask) -> Stdio {
    let size = |number: u32| u16::try_from(number).unwrap_or(u16::MAX);
    match &assigned.revision.task.one_off {
        Some(one_off) if one_off.attached => Stdio::Attached {
            rows: size(one_off.rows),
            columns: size(one_off.columns),
        },
        _ => Stdio::Detached,
    }
}

/// What the managers have noted about the task as a writer of volumes.
fn write_access(
    assigned: &AssignedTask,
    values: &TemplateValues<'_>,
) -> Result<BTreeMap<String, WriteAccess>, Failure> {
    let writes = assigned.task.writes.iter();
    writes
        .map(|write| {
            Ok((
                values.expand(&write.volume)?,
                WriteAccess::Service(write.writer()),
            ))
        })
        .collect()
}

/// Calls a function with the values for the placeholders of a task.
pub(super) fn with_template_values<T>(
    assigned: &AssignedTask,
    node: &NodeInfo,
    action: impl FnOnce(&TemplateValues<'_>) -> T,
) -> T {
    let task = &assigned.task;
    let slot = match task.slot {
        0 => node.id.clone(),
        slot => slot.to_string(),
    };
    action(&TemplateValues {
        service: (&task.service_id, &assigned.swarm_service()),
        task: (&task.id, &assigned.container_name()),
        slot: &slot,
        node: (&node.id, &node.hostname),
    })
}

/// The container with the values of this task in place of the placeholders.
fn filled_in(
    container: &ContainerSpec,
    names: &TemplateValues<'_>,
) -> Result<ContainerSpec, Failure> {
    let fill = |text: &mut String| -> Result<(), Failure> {
        *text = names.expand(text)?;
        Ok(())
    };
    let mut container = container.clone();
    container.env.iter_mut().try_for_each(fill)?;
    fill(&mut container.hostname)?;
    for mount in &mut container.mounts {
        fill(&mut mount.source)?;
        fill(&mut mount.target)?;
        mount.labels.values_mut().try_for_each(fill)?;
        mount.driver_options.values_mut().try_for_each(fill)?;
    }
    Ok(container)
}

fn memory_file(file: &MemoryFile) -> MountSpec {
    MountedFile::mount(file.source.clone(), file.target.clone())
}

fn labels(assigned: &AssignedTask, node: &NodeInfo, name: &str) -> BTreeMap<String, String> {
    let task = &assigned.task;
    let service = &assigned.revision.service_name;
    let mut labels = vec![
        (TASK_LABEL, task.id.as_str()),
        (TASK_NAME_LABEL, name),
        (SERVICE_ID_LABEL, &task.service_id),
        (SERVICE_NAME_LABEL, service),
        ("mini.node.id", &node.id),
    ];
    labels.extend(task.is_restart.then_some((RESTART_LABEL, "true")));

    let compose_name = assigned.compose_name();
    let swarm_service = assigned.swarm_service();
    match &compose_name {
        Some(compose_name) => labels.push((COMPOSE_NAME_LABEL, compose_name)),
        None => labels.extend([
            ("com.docker.swarm.task", ""),
            ("com.docker.swarm.task.id", &task.id),
            ("com.docker.swarm.task.name", name),
            ("com.docker.swarm.service.id", &task.service_id),
            ("com.docker.swarm.service.name", &swarm_service),
            ("com.docker.swarm.node.id", &node.id),
        ]),
    }

    let owned = |(key, value): (&str, &str)| (key.to_owned(), value.to_owned());
    let mut labels: BTreeMap<_, _> = labels.into_iter().map(owned).collect();
    if !task.dependencies.is_empty() {
        labels.insert(DEPENDENCIES_LABEL.to_owned(), task.dependencies.join(","));
    }
    labels
}

/// Calls each network of the cluster by its name, and gives the task its service's names there. A
/// member of a group also gets its address.
fn name_networks(assigned: &AssignedTask, networks: &mut [NetworkAttach]) -> Result<(), Failure> {
    let attachments = &assigned.revision.task.networks;
    for attach in networks {
        let NetworkAttach::Network(endpoint) = attach else {
            continue;
        };
        let name = endpoint.network.as_str();
        let attachment = attachments.iter().find(|on| on.network == name);
        let Some(attachment) = attachment.filter(|_| name != DEFAULT_NETWORK) else {
            continue;
        };

        let network = assigned
            .network(name)
            .ok_or_else(|| Failure::Invalid(format!("network {name} was not sent to this node")))?;
        endpoint.network.clone_from(&network.spec.name);
        endpoint.aliases = aliases(assigned, attachment);

        let mut own_addresses = assigned.task.own_addresses.iter();
        if let Some(own) = own_addresses.find(|own| own.network_id == network.id) {
            let invalid = |_| Failure::Invalid(format!("`{}` is not an address", own.address));
            endpoint.ip = Some(own.address.parse().map_err(invalid)?);
        }
    }
    Ok(())
}

/// The service's names: whole, within its stack, of its tasks; and those that it was given.
fn aliases(assigned: &AssignedTask, attachment: &model::NetworkAttachment) -> Vec<String> {
    let service = &*assigned.swarm_service();
    let short = assigned.names_in_stack().map(|(_, short)| short);
    let short = short.filter(|short| *short != service && !attachment.hides_service_name);

    let mut aliases = Vec::new();
    for name in [Some(service), short].into_iter().flatten() {
        aliases.extend([name.to_owned(), format!("tasks.{name}")]);
    }
    for given in &attachment.aliases {
        if !aliases.contains(given) {
            aliases.push(given.clone());
        }
    }
    aliases
}

fn ports(assigned: &AssignedTask) -> Result<Vec<PortSpec>, Failure> {
    let own = assigned.task.ports.iter();
    own.filter(|port| port.mode() == PublishMode::Host)
        .map(|port| {
            let number = |number: u32| {
                u16::try_from(number)
                    .map_err(|_| Failure::Invalid(format!("{number} is not a valid host port")))
            };
            let published = number(port.published)?;
            let target = number(port.target)?;
            let host_ip = match port.host_ip.as_str() {
                "" => None,
                text => Some(text.parse().map_err(|_| {
                    Failure::Invalid(format!(
                        "port {target} can't be published on {text}: it is not an IP address"
                    ))
                })?),
            };
            Ok(PortSpec {
                host_ip,
                host_ports: (published > 0).then_some((published, published)),
                container_ports: (target, target),
                protocol: match port.protocol() {
                    PortProtocol::Tcp => Protocol::Tcp,
                    PortProtocol::Udp => Protocol::Udp,
                    PortProtocol::Sctp => {
                        return Err(Failure::Invalid(format!(
                            "port {target}/sctp can't be published: only tcp and udp are supported"
                        )));
                    }
                },
            })
        })
        .collect()
}
