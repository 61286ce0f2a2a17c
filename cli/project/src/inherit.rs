//! Passes anonymous volumes on from one container of a replica to a later one.

use engine::{Container, MountKind, RunSpec};
use spec::mount::{MountSource, MountSpec};
use spec::volume::VolumeSpec;

use crate::labels;
use crate::runner::Runner;

/// The name of a volume, and how a later container mounts it.
pub(crate) type Inherited = (String, MountSpec);

impl Runner<'_> {
    /// Gives a new container these volumes, in place of what it would have at their paths.
    pub(crate) fn inherit(&self, spec: &mut RunSpec, volumes: Vec<Inherited>) {
        let (mut names, inherited): (Vec<_>, Vec<_>) = volumes.into_iter().unzip();
        names.retain(|name| self.is_anonymous(name));
        let container = &mut spec.container;
        container
            .labels
            .insert(labels::INHERITED.to_owned(), names.join(","));
        for inherited in inherited {
            let mounts = &mut container.mounts;
            mounts.retain(|mount| mount.target != inherited.target);
            mounts.push(inherited);
        }
    }
}

/// The anonymous volumes that were created for a container or its predecessors. Volumes that it
/// mounts by name are left out.
pub fn own_volumes(container: &Container) -> impl Iterator<Item = &str> {
    let created = container
        .record
        .mounts
        .iter()
        .filter_map(|mount| match &mount.kind {
            MountKind::Volume {
                name,
                anonymous: true,
            } => Some(name.as_str()),
            _ => None,
        });
    created.chain(labels::get(container, labels::INHERITED).split_terminator(','))
}

/// Returns the name of a mount's volume, and how another container mounts it in the same way.
/// Returns `None` for other mounts.
pub(crate) fn same_volume(mount: &engine::Mount) -> Option<Inherited> {
    let MountKind::Volume { name, .. } = &mount.kind else {
        return None;
    };
    let spec = MountSpec {
        source: MountSource::Volume {
            name: Some(name.clone()),
            nocopy: false,
            made: VolumeSpec::default(),
        },
        target: mount.target.clone(),
        read_only: mount.read_only,
        propagation: None,
        subpath: mount.subpath.clone(),
    };
    Some((name.clone(), spec))
}
