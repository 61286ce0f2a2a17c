//! Which services may write to a volume. The rule is [`safeguards::writer::judge`], and the engine
//! of a node applies it to every container that it starts. The managers tell it about each task,
//! and apply the rule earlier: to a new specification, and before they place a task.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::error::DataError;
use model::volume::VolumeWriter;
use model::{MountKind, STACK_LABEL, Service, ServiceSpec, Task, TaskSpec, TaskState};
use safeguards::writer::{Conflict, Owner, Verdict, Writer, judge};
use store::View;

use super::storage::{new_sources, slots_of};
use super::{expand, spec_of, with_spec};
use crate::service::slots::{may_live, node_name};

/// Describes a task as a writer of each volume that it can write to.
pub(crate) fn writes_of(view: &View, task: &Task) -> Vec<VolumeWriter> {
    let Some(service) = view.services().get(&task.service_id) else {
        return Vec::new();
    };
    let describe = |(volume, external): (String, bool)| {
        let writer = Writer {
            owner: owner_of(view, service),
            service: service.spec.name.clone(),
            external,
            version: Some(version_of(view, service, &volume)),
        };
        VolumeWriter::new(volume, writer)
    };
    let volumes = written_by_slot(service, spec_of(view, service, task), task.slot);
    volumes.map(describe).collect()
}

/// Says why a task has to wait for another writer on a node to end: the engine would refuse it, or
/// that one is its predecessor, and would not be waited for because its node was lost for a while.
pub(crate) fn other_writer(view: &View, task: &Task, node_id: &str) -> Option<String> {
    let own = writes_of(view, task);
    let mut others = view.tasks_on(node_id).filter(|other| may_live(view, other));
    others.find_map(|other| {
        let overtakes = (&other.service_id, other.slot) == (&task.service_id, task.slot)
            && task.desired_state() == TaskState::Running
            && other.desired_state() > TaskState::Running;
        other.writes.iter().find_map(|write| {
            let own = own.iter().find(|own| own.volume == write.volume)?;
            let writer = write.writer();
            let is_refused = matches!(judge(&own.writer(), &writer), Verdict::Refused(_));
            (overtakes || is_refused)
                .then(|| format!("{writer} still writes to volume `{}`", own.volume))
        })
    })
}

/// Refuses a service that would write to a volume of another stack, or of a running project.
pub(crate) fn check_owner(view: &View, spec: &ServiceSpec) -> Result<(), DataError> {
    let service = with_spec(view, spec);
    let own = written(&service);
    if own.is_empty() {
        return Ok(());
    }

    let refusal = |volume: &str, other: &Writer| {
        let writer = unversioned(view, &service, *own.get(volume)?);
        match judge(&writer, other) {
            Verdict::Refused(conflict) => Some(conflict.explain(other)),
            Verdict::Allowed => None,
        }
    };

    for other in view
        .services()
        .iter()
        .filter(|other| !is_going(view, other))
    {
        for (volume, external) in written(other) {
            if let Some(why) = refusal(&volume, &unversioned(view, other, external)) {
                return Err(DataError::OtherWriter {
                    volume: volume.clone(),
                    why,
                });
            }
        }
    }

    // Nodes are only asked for their projects when a service mounts something new.
    let new = new_sources(view, spec);
    for node in view
        .nodes()
        .iter()
        .filter(|node| node.status.gets_traffic())
    {
        let projects = node
            .storage
            .iter()
            .flat_map(|storage| &storage.project_writers);
        for other in projects.filter(|other| new.contains(&other.volume)) {
            if let Some(why) = refusal(&other.volume, &other.writer()) {
                let node = node_name(view, &node.id);
                return Err(DataError::ProjectWrites {
                    volume: other.volume.clone(),
                    node,
                    why,
                });
            }
        }
    }

    Ok(())
}

/// Refuses the services of a file if they would write to a volume beside one of the `orphans`: the
/// services of their stack that have left the file, and are not removed.
pub(crate) fn check_orphans<'a>(
    view: &View,
    file: &[ServiceSpec],
    orphans: impl Iterator<Item = &'a Service>,
) -> Result<(), DataError> {
    for orphan in orphans {
        let volumes = written(orphan);
        for spec in file {
            let mut own = written(&with_spec(view, spec)).into_keys();
            if let Some(volume) = own.find(|volume| volumes.contains_key(volume)) {
                let why = Conflict::OtherVersion.explain(&unversioned(view, orphan, false));
                return Err(DataError::OrphanWrites {
                    service: spec.name.clone(),
                    volume: volume.clone(),
                    why,
                });
            }
        }
    }
    Ok(())
}

/// Whether a service or its stack is being removed.
pub fn is_going(view: &View, service: &Service) -> bool {
    let stack = view.stacks().get(&service.stack_id);
    service.removing || stack.is_some_and(|stack| stack.removing)
}

/// The services that may write to a volume together with this one: those of the newest deployment
/// in which it does so. If no file has given it the volume, those of its stack as they are now.
fn version_of(view: &View, service: &Service, volume: &str) -> BTreeSet<String> {
    let name = &service.spec.name;
    let writes = |spec: &&ServiceSpec| written(&with_spec(view, spec)).contains_key(volume);

    let mut deployments: Vec<_> = view.deployments_of(&service.stack_id).collect();
    deployments.sort_by_key(|deployment| Reverse(deployment.number));
    let file = deployments
        .iter()
        .map(|deployment| &deployment.spec.services)
        .find(|file| {
            file.iter()
                .filter(|spec| spec.name == *name)
                .any(|spec| writes(&spec))
        });

    let members: Vec<&ServiceSpec> = match file {
        Some(file) => file.iter().collect(),
        None => {
            let services = view.services().iter();
            let siblings = services.filter(|other| other.stack_id == service.stack_id);
            let staying = siblings.filter(|other| !other.removing);
            staying.map(|other| &other.spec).collect()
        }
    };

    let writers = members.into_iter().filter(writes).map(|spec| &spec.name);
    writers.chain([name]).cloned().collect()
}

/// A service as a writer, where only its owner matters.
fn unversioned(view: &View, service: &Service, external: bool) -> Writer {
    Writer {
        owner: owner_of(view, service),
        service: service.spec.name.clone(),
        external,
        version: None,
    }
}

/// A service that is about to be created has only its label.
fn owner_of(view: &View, service: &Service) -> Owner {
    let stack = if service.id.is_empty() {
        service.spec.labels.get(STACK_LABEL)
    } else {
        view.stacks()
            .get(&service.stack_id)
            .map(|stack| &stack.name)
    };
    stack.cloned().map_or(Owner::Cluster, Owner::Stack)
}

/// The named volumes that the slots of a service write to, each with whether it is external.
fn written(service: &Service) -> BTreeMap<String, bool> {
    let task = &service.spec.task;
    slots_of(service)
        .flat_map(|slot| written_by_slot(service, task, slot))
        .collect()
}

fn written_by_slot<'a>(
    service: &'a Service,
    task: &'a TaskSpec,
    slot: u64,
) -> impl Iterator<Item = (String, bool)> + 'a {
    let volumes = task.container.mounts.iter().filter(|mount| {
        mount.kind() == MountKind::Volume && !mount.read_only && !mount.source.is_empty()
    });
    volumes.filter_map(move |mount| Some((expand(&mount.source, service, slot)?, mount.external)))
}
