//! Creates and compares revisions.

use model::{PortSpec, PublishMode, Revision, Service, ServiceSpec, TaskSpec, VolumePolicy};
use store::View;

/// A revision with this number, from the service's current specification.
pub(super) fn of(service: &Service, number: u64) -> Revision {
    Revision {
        id: Revision::id_of(&service.id, number),
        service_id: service.id.clone(),
        number,
        task: service.spec.task.clone(),
        ports: host_ports(&service.spec),
        service_name: service.spec.name.clone(),
        ..Revision::default()
    }
}

/// Returns a new revision that has the same tasks as the service's current one.
pub(crate) fn copy_revision(view: &View, service: &Service) -> Revision {
    of(service, next_number(view, service))
}

/// The next revision number. Numbers are never reused.
pub(super) fn next_number(view: &View, service: &Service) -> u64 {
    let numbers = view.revisions_of(&service.id).map(|known| known.number);
    1 + numbers.max().unwrap_or(0).max(service.revision)
}

/// The ports that nodes publish for their own tasks.
pub(super) fn host_ports(spec: &ServiceSpec) -> Vec<PortSpec> {
    spec.endpoint
        .ports
        .iter()
        .filter(|port| port.mode() == PublishMode::Host)
        .cloned()
        .collect()
}

/// Whether both result in the same tasks. Registry credentials are ignored.
pub(super) fn is_same(one: &ServiceSpec, other: &ServiceSpec) -> bool {
    is_same_task(&one.task, &other.task) && host_ports(one) == host_ports(other)
}

/// Whether a revision matches a specification.
pub(crate) fn is_of(revision: &Revision, spec: &ServiceSpec) -> bool {
    is_same_task(&revision.task, &spec.task) && revision.ports == host_ports(spec)
}

/// Whether two revisions differ only in their placement, so that a task may stay as it is. A lease
/// doesn't count as placement, because a container gets it when it starts.
pub(super) fn differ_only_in_placement(one: &Revision, other: &Revision) -> bool {
    let placed = TaskSpec {
        placement: other.task.placement.clone(),
        ..one.task.clone()
    };
    is_same_task(&placed, &other.task)
        && one.ports == other.ports
        && one.task.placement.at_most_one == other.task.placement.at_most_one
}

/// The specification with the tasks and host ports of a revision. The checks of drills run with the
/// rights of these tasks, so they come from the `policies` that were deployed with that revision.
pub(super) fn returned_to(
    revision: &Revision,
    policies: &[VolumePolicy],
    spec: &ServiceSpec,
) -> ServiceSpec {
    let mut spec = spec.clone();
    spec.task = revision.task.clone();
    let ports = &mut spec.endpoint.ports;
    ports.retain(|port| port.mode() != PublishMode::Host);
    ports.extend(revision.ports.iter().cloned());

    for policy in &mut spec.volumes {
        if let Some(drill) = policy
            .backup
            .as_mut()
            .and_then(|backup| backup.drill.as_mut())
        {
            let earlier = policies
                .iter()
                .find(|earlier| earlier.source == policy.source);
            drill.check = earlier.and_then(|earlier| earlier.backup.as_ref()?.plan().drill.check);
        }
    }
    spec
}

/// The specification without registry credentials, for comparisons.
pub(super) fn compared(spec: &ServiceSpec) -> ServiceSpec {
    let mut spec = spec.clone();
    spec.task.container.registry_auth = None;
    spec
}

fn is_same_task(one: &TaskSpec, other: &TaskSpec) -> bool {
    let compared = |task: &TaskSpec| {
        let mut task = task.clone();
        task.container.registry_auth = None;
        task
    };
    compared(one) == compared(other)
}
