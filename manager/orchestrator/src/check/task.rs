//! Checks what the tasks of a service take from other containers and from their node.

use model::{ServiceMode, ServiceSpec, ShareKind};
use store::View;

use super::mistake::ValidationError;

pub(super) fn check(
    view: &View,
    spec: &ServiceSpec,
    warnings: &mut Vec<String>,
) -> Result<(), ValidationError> {
    shares(spec)?;
    attachments(spec)?;

    let mut hooks = spec.task.post_start.iter().chain(&spec.task.pre_stop);
    if hooks.any(|hook| hook.command.is_empty()) {
        return Err(ValidationError::EmptyHook);
    }

    let replicas = match (&spec.mode, &spec.autoscale) {
        (_, Some(autoscale)) => autoscale.max,
        (Some(ServiceMode::Replicated(mode)), None) => mode.replicas,
        _ => 1,
    };
    if replicas > 1 && spec.task.container_name().is_some() {
        return Err(ValidationError::OnlyOneReplica("a `container_name`"));
    }
    if replicas > 1 && spec.task.has_fixed_address() {
        return Err(ValidationError::OnlyOneReplica("a fixed address"));
    }

    warnings.extend(taken_name(view, spec));
    Ok(())
}

fn shares(spec: &ServiceSpec) -> Result<(), ValidationError> {
    let task = &spec.task;
    let is_dependency = |owner: &str| spec.depends_on.iter().any(|on| on.service == owner);
    if let Some(owner) = task.owners().find(|owner| !is_dependency(owner)) {
        return Err(ValidationError::OwnerIsNoDependency(owner.to_owned()));
    }

    let has_own_network = !task.networks.is_empty()
        || !task.node_networks.is_empty()
        || !spec.endpoint.ports.is_empty();
    let mut of_network = task
        .shares
        .iter()
        .filter(|share| share.kind() == ShareKind::Network);
    match of_network.next() {
        Some(share) if has_own_network || of_network.next().is_some() => {
            Err(ValidationError::SharedNetwork(share.owner.clone()))
        }
        _ => Ok(()),
    }
}

fn attachments(spec: &ServiceSpec) -> Result<(), ValidationError> {
    for attachment in &spec.task.networks {
        attachment.endpoint()?;
        if attachment.ipv6_address.is_some() {
            let network = attachment.network.clone();
            return Err(ValidationError::ChosenIpv6Address(network));
        }
    }
    for of_node in &spec.task.node_networks {
        of_node.endpoint()?;
        if let Some(network) = &of_node.network {
            network.parse()?;
        }
    }
    Ok(())
}

/// Warns if a service of another stack asks for the same name. A refusal would let one stack keep
/// another from being deployed.
fn taken_name(view: &View, spec: &ServiceSpec) -> Option<String> {
    let name = spec.task.container_name()?;
    let stack = spec.labels.get(model::STACK_LABEL);
    let other = view.services().iter().find(|other| {
        other.spec.task.container_name() == Some(name)
            && other.spec.labels.get(model::STACK_LABEL) != stack
            && !other.removing
    })?;

    Some(format!(
        "service {} has the `container_name` {name} too; on one node, only the container that started first gets it",
        other.spec.name
    ))
}
