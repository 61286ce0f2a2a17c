//! Applies the rule for what a backup contains, [`safeguards::backup::nested`], to services.

use std::path::{Path, PathBuf};

use model::{MountKind, MountSpec, Service, Volume, anonymous_volume};
use safeguards::backup::{Content, UncoveredMounts, WrittenMount};
use spec::mount::normal;
use spec::volume::TARGET_LABEL;
use store::View;

use super::group::{Group, on_node};
use super::policy::{Policies, of_service};
use crate::data;

/// An anonymous volume whose files are part of the backups of a named one.
pub(super) struct Nested<'a> {
    /// Where containers see it, relative to the named volume.
    pub(super) path: PathBuf,
    pub(super) volume: &'a Volume,
}

/// Finds the nested volumes of a volume, except those at the paths that its backups do `without`.
pub(super) fn nested<'a>(
    view: &'a View,
    volume: &'a Volume,
    without: &[String],
) -> Vec<Nested<'a>> {
    let mut found: Vec<Nested<'a>> = Vec::new();
    for user in Group::around(view, volume).users {
        let mounts = written_mounts(view, user.service, user.slot);
        for one in safeguards::backup::nested(&mounts, &volume.name, without) {
            if let Some(inner) = on_node(view, &one.volume, &volume.node_id)
                && found.iter().all(|known| known.path != one.path)
            {
                found.push(Nested {
                    path: one.path,
                    volume: inner,
                });
            }
        }
    }
    found.sort_by(|one, other| one.path.cmp(&other.path));
    found
}

/// Finds the mounts of a service that its backups leave out. All slots have the same ones.
pub(super) fn left_out(
    view: &View,
    policies: &Policies<'_>,
    service: &Service,
) -> Option<UncoveredMounts> {
    let own = of_service(service);
    own.values().find(|policy| policy.backup.is_some())?;
    let slot = u64::from(!service.spec.is_global());
    safeguards::backup::left_out(&written_mounts(view, service, slot), |name| {
        let of_others = || {
            view.volumes_named(name)
                .find_map(|volume| policies.backup(volume))
        };
        let policy = own.get(name).and_then(|policy| policy.backup.as_ref());
        Some(&policy.or_else(of_others)?.without[..])
    })
}

/// Returns the mounts of a specification that have a source and can be written to. Their sources
/// may still have placeholders.
pub(super) fn declared_mounts(mounts: &[MountSpec]) -> Vec<WrittenMount> {
    let written = |mount: &MountSpec| {
        let content = match mount.kind() {
            _ if mount.read_only || mount.source.is_empty() => return None,
            MountKind::Volume => Content::Named(mount.source.clone()),
            _ if let Some(name) = &mount.directory_volume => Content::Named(name.clone()),
            _ => mount.local_source().map(|_| Content::HostPath)?,
        };
        let subpath = mount
            .files
            .as_ref()
            .and_then(|files| files.subpath.as_ref());
        Some(WrittenMount {
            target: normal(Path::new(&mount.target)),
            content,
            subpath: subpath.map_or_else(PathBuf::new, PathBuf::from),
        })
    };
    mounts.iter().filter_map(written).collect()
}

/// Returns all that a slot writes to. Only the nodes know the volumes that an image declares.
fn written_mounts(view: &View, service: &Service, slot: u64) -> Vec<WrittenMount> {
    let mut mounts = declared_mounts(&service.spec.task.container.mounts);
    for mount in &mut mounts {
        if let Content::Named(name) = &mut mount.content
            && let Some(expanded) = data::expand(name, service, slot)
        {
            *name = expanded;
        }
    }
    let tasks = view.tasks_of(&service.id);
    let living: Vec<_> = tasks
        .filter(|task| task.slot == slot && task.is_live())
        .collect();
    let mut targets: Vec<&String> = living
        .iter()
        .flat_map(|task| &task.status.anonymous_volumes)
        .collect();
    if living.is_empty() {
        let claims = view.claims_of(&service.spec.name);
        let own = claims.filter(|claim| claim.slot == slot && claim.anonymous);
        let volumes = own.flat_map(|claim| view.volumes_named(&claim.source));
        targets.extend(volumes.filter_map(|volume| volume.labels.get(TARGET_LABEL)));
    }
    for target in targets {
        if mounts.iter().all(|mount| mount.target != Path::new(target)) {
            mounts.push(WrittenMount {
                target: target.into(),
                content: Content::Anonymous(anonymous_volume(&service.spec.name, slot, target)),
                subpath: PathBuf::new(),
            });
        }
    }
    mounts
}
