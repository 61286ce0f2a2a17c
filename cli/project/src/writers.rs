//! Which services of a project may write to its volumes. The engine enforces that when a container
//! starts.

use std::collections::BTreeMap;

use compose::{Project, Service};
use model::MountKind;
use safeguards::writer::{Owner, WriteAccess, Writer};

use crate::desired::has_volumes_from;

/// Tells the engine why the containers of a service may write to their volumes.
pub(crate) fn write_access(project: &Project, service: &Service) -> BTreeMap<String, WriteAccess> {
    let access = |(volume, writer)| (volume, WriteAccess::Service(writer));
    writers(project, service).into_iter().map(access).collect()
}

/// Describes a service as a writer of each named volume that it can write to.
pub(crate) fn writers(project: &Project, service: &Service) -> BTreeMap<String, Writer> {
    let describe = |mount: &model::MountSpec| {
        // What a service inherits with `volumes_from` is not known here, nor what a disabled one
        // mounts.
        let others = project.services.iter().filter(|other| {
            has_volumes_from(other) || written(other).any(|theirs| theirs.source == mount.source)
        });
        let version = others.map(|other| &other.name).chain(&project.disabled);
        let writer = Writer {
            owner: Owner::Project(project.name.clone()),
            service: service.name.clone(),
            external: mount.external,
            version: Some(version.cloned().collect()),
        };
        (mount.source.clone(), writer)
    };
    written(service).map(describe).collect()
}

/// The mounts of named volumes that a service can write to.
pub(crate) fn written(service: &Service) -> impl Iterator<Item = &model::MountSpec> {
    service.spec.task.container.mounts.iter().filter(|mount| {
        mount.kind() == MountKind::Volume && !mount.read_only && !mount.source.is_empty()
    })
}
