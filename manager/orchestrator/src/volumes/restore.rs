//! Decides which volumes a restore replaces, with which files, and on which node.

use super::obstacle::Obstacle;
use model::{Volume, VolumeRequest};
use store::View;

use super::coverage::nested;
use super::group::{Group, is_up, named};
use super::policy::Policies;
use super::target::destination;
use crate::service::slots::node_name;

/// Where a restore happens.
pub(super) struct Restore<'a> {
    /// The ID of the node that has the volumes afterwards.
    pub(super) to: &'a str,
    /// The volumes whose files it takes, unless it takes their own.
    pub(super) sources: Vec<&'a Volume>,
}

/// Reduces the group to the volumes that are restored.
pub(super) fn restore<'a>(
    view: &'a View,
    policies: &Policies<'_>,
    group: &mut Group<'a>,
    request: &VolumeRequest,
) -> Result<Restore<'a>, Obstacle> {
    let volume = group.volumes[0];
    if let Some(successor) = successor(view, volume) {
        return Err(Obstacle::EarlierVolume {
            node: successor.node_name.clone(),
            volume: volume.name.clone(),
        });
    }
    let source = source_of(view, volume, request)?;
    let mut sources = Vec::new();
    if source.id == volume.id {
        choose_own(view, policies, group, request)?;
    } else {
        group.volumes.truncate(1);
        sources.push(source);
    }
    if request.uses_backups() && !request.ignore_mounts {
        for index in 0..group.volumes.len() {
            let outer = group.volumes[index];
            let policy = policies.backup(if index == 0 { source } else { outer });
            let without = policy.map_or(&[][..], |policy| &policy.without);
            let inner = nested(view, outer, without).into_iter();
            group.volumes.extend(inner.map(|nested| nested.volume));
        }
    } else if !sources.is_empty() && !request.ignore_mounts {
        let ours = nested(view, volume, &[]);
        let theirs = nested(view, source, &[]);
        if !ours
            .iter()
            .map(|one| &one.path)
            .eq(theirs.iter().map(|one| &one.path))
        {
            return Err(Obstacle::OtherMounts(source.name.clone()));
        }
        group.volumes.extend(ours.iter().map(|one| one.volume));
        sources.extend(theirs.iter().map(|one| one.volume));
    }
    let to = place(view, group, source, request)?;
    Ok(Restore { to, sources })
}

/// Returns the volume whose snapshot, backup or current files a restore takes.
pub(super) fn source_of<'a>(
    view: &'a View,
    volume: &'a Volume,
    request: &VolumeRequest,
) -> Result<&'a Volume, Obstacle> {
    let name = &request.source;
    if name.is_empty() {
        return Ok(volume);
    }
    match named(view, name)[..] {
        [source] if source.id != volume.id => Ok(source),
        [_] => Err(Obstacle::OwnSource),
        [] => Err(Obstacle::NoSuchSource {
            name: name.to_owned(),
        }),
        _ => Err(Obstacle::AmbiguousSource {
            name: name.to_owned(),
        }),
    }
}

/// Keeps those of a group that were copied together with its first volume, if they are wanted.
fn choose_own<'a>(
    view: &'a View,
    policies: &Policies<'_>,
    group: &mut Group<'a>,
    request: &VolumeRequest,
) -> Result<(), Obstacle> {
    let volume = group.volumes[0];
    match volume.snapshot(&request.snapshot) {
        Some((snapshot, _)) => {
            let ids = snapshot.group.iter().filter(|id| **id != volume.id);
            let others = ids.filter_map(|id| view.volumes().get(id));
            group.volumes.splice(1.., others.map(AsRef::as_ref));
        }
        None if request.uses_backups() => {
            group
                .volumes
                .retain(|other| policies.backup(other).is_some());
        }
        None => return Err(Obstacle::NoSource),
    }
    let others: Vec<&str> = group.volumes[1..]
        .iter()
        .map(|other| &*other.name)
        .collect();
    let is_apart = |other: &&Volume| other.node_id != group.node_id;
    if request.only {
        group.volumes.truncate(1);
    } else if !others.is_empty() && !request.all {
        return Err(Obstacle::RestoredTogether(spec::volume::restored_together(
            &others,
        )));
    } else if group.relocation(view).is_some() || group.volumes.iter().any(is_apart) {
        return Err(Obstacle::GroupApart);
    }
    Ok(())
}

/// Chooses the node. Only backups can be restored anywhere.
pub(super) fn place<'a>(
    view: &'a View,
    group: &Group<'a>,
    source: &'a Volume,
    request: &VolumeRequest,
) -> Result<&'a str, Obstacle> {
    let holder = if request.uses_backups() {
        None
    } else if !request.snapshot.is_empty() {
        let (_, node) =
            source
                .snapshot(&request.snapshot)
                .ok_or_else(|| Obstacle::NoSuchSnapshot {
                    volume: source.name.clone(),
                    snapshot: request.snapshot.clone(),
                })?;
        Some(node)
    } else if Group::around(view, source).is_available(view) {
        Some(&*source.node_id)
    } else {
        return Err(Obstacle::SourceOutOfReach {
            volume: source.name.clone(),
        });
    };
    let to = match holder {
        Some(node) if request.to.is_empty() || request.to == node => node,
        Some(node) => {
            return Err(Obstacle::FilesElsewhere {
                node: node_name(view, node),
            });
        }
        None if request.to.is_empty() && is_up(view, group.node_id) => group.node_id,
        None => &request.to,
    };
    if to == group.node_id {
        return group.require_followers().map(|()| group.node_id);
    }
    // After the loss of all nodes, the slots wait for the data that is not restored.
    if !group.awaits_restore() {
        group.require_complete(view).map_err(|why| match why {
            Obstacle::OtherData { slot, data, .. } => Obstacle::Incomplete { slot, data },
            other => other,
        })?;
    }
    Ok(&destination(view, group, to, |_| true)?.id)
}

/// The volume that has taken the name of one that was removed.
fn successor<'a>(view: &'a View, volume: &Volume) -> Option<&'a Volume> {
    let current = named(view, &volume.name);
    if volume.is_live_on(&volume.node_id) || current.iter().any(|other| other.id == volume.id) {
        return None;
    }
    current
        .into_iter()
        .find(|other| other.is_live_on(&other.node_id))
}
