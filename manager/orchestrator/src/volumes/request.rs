//! Turns a request into an operation, or refuses it.

use std::sync::Arc;

use super::obstacle::Obstacle;
use model::OperationKind::{
    Backup, Drill, Failover, ListBackups, Move, Remove, RemoveSnapshot, Restore, Snapshot, Verify,
};
use model::volume::BackupAccess;
use model::{Node, Volume, VolumeOperation, VolumeRequest};
use safeguards::backup::Location;
use spec::Timestamp;
use store::{Change, View};

use super::group::{Group, is_up, named, on_node, operations_on};
use super::members;
use super::newest::{Newest, dispute, is_ahead, is_lost, newest, offers_replica};
use super::policy::Policies;
use super::restore::{restore, source_of};
use super::target::relocation;
use crate::groups::Hold;
use crate::service::slots::{NodeCondition, has_lease, node_condition, node_name};

/// The words that tell a [`split_warning`] from the other warnings of an operation.
pub(super) const ONLY_CUT_OFF: &str = "is only cut off";

/// A request that can't be carried out.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum VolumeRequestError {
    /// No node has reported a volume with this name.
    #[error("no such volume: {0}; see `minictl volume ls`")]
    NotFound(String),
    /// The name of the volume, and the reason with what to do.
    #[error("volume {0}: {1}")]
    Because(String, String),
}

/// The operation for a request, which names nodes by their IDs. The caller gives it an ID.
pub fn begin(
    view: &View,
    request: &VolumeRequest,
    now: Timestamp,
) -> Result<VolumeOperation, VolumeRequestError> {
    let volume = find(view, request)?;
    plan(view, &Policies::of(view), volume, request, now)
        .map_err(|why| VolumeRequestError::Because(volume.name.clone(), why.to_string()))
}

/// Stores a new operation. Its volumes are written too, so that of two operations that were planned
/// on the same view, only one is committed.
pub fn create(view: &View, operation: VolumeOperation) -> Vec<Change> {
    let volumes = operation
        .volume_ids
        .iter()
        .filter_map(|id| view.volumes().get(id).cloned());
    let mut changes: Vec<Change> = volumes.map(Change::update).collect();
    changes.push(Change::create(operation));
    changes
}

fn find<'a>(view: &'a View, request: &VolumeRequest) -> Result<&'a Volume, VolumeRequestError> {
    // `NAME@ID` chooses among the volumes that have had one name.
    let (name, id) = request
        .volume
        .split_once('@')
        .unwrap_or((&request.volume, ""));
    let on = &request.on;
    let refused = |why| Err(VolumeRequestError::Because(name.to_owned(), why));
    let mut found: Vec<&Volume> = view.volumes_named(name).map(AsRef::as_ref).collect();
    found.retain(|volume| volume.id.starts_with(id));
    if found.is_empty() {
        return Err(VolumeRequestError::NotFound(request.volume.clone()));
    }
    match request.kind() {
        RemoveSnapshot
            if found
                .iter()
                .any(|volume| !snapshot_holders(volume, request).is_empty()) =>
        {
            found.retain(|volume| !snapshot_holders(volume, request).is_empty());
        }
        kind @ (Restore | RemoveSnapshot)
            if kind == RemoveSnapshot
                || (!request.snapshot.is_empty() && request.source.is_empty()) =>
        {
            found.retain(|volume| {
                volume
                    .snapshot(&request.snapshot)
                    .is_some_and(|(_, node)| on.is_empty() || on == node)
            });
            if found.is_empty() {
                return refused(format!(
                    "it has no snapshot {:?}; see `minictl volume snapshots {name}`",
                    request.snapshot
                ));
            }
        }
        Remove => {
            found.retain(|volume| {
                volume
                    .on(on)
                    .is_some_and(|holding| holding.live || holding.replica.is_some())
            });
            if found.iter().any(|volume| removal(view, volume, on).is_ok()) {
                found.retain(|volume| removal(view, volume, on).is_ok());
            }
        }
        _ if !id.is_empty() => {}
        _ if on.is_empty() => found = named(view, name),
        _ => found = Vec::from_iter(on_node(view, name, on)),
    }
    match found[..] {
        [volume] => Ok(volume),
        [] => refused(format!("{} does not have it", node_name(view, on))),
        _ if !on.is_empty() => {
            let choice = |volume: &&Volume| {
                let role = if volume.is_live_on(on) {
                    "the volume itself"
                } else {
                    "a copy"
                };
                format!(
                    "{name}@{} ({role}, last used on {})",
                    volume.id, volume.node_name
                )
            };
            let choices: Vec<String> = found.iter().map(choice).collect();
            refused(format!(
                "{} has files of several volumes with this name; choose {}",
                node_name(view, on),
                choices.join(" or ")
            ))
        }
        _ => {
            let nodes = found
                .iter()
                .map(|volume| &*volume.node_name)
                .collect::<Vec<_>>()
                .join(" and ");
            refused(format!(
                "{nodes} each have their own; choose one with --node"
            ))
        }
    }
}

pub(super) fn plan<'a>(
    view: &'a View,
    policies: &Policies<'_>,
    volume: &'a Volume,
    request: &VolumeRequest,
    now: Timestamp,
) -> Result<VolumeOperation, Obstacle> {
    let kind = request.kind();
    let mut group = Group::around(view, volume);
    if request.uses_backups() {
        require_backups(policies, source_of(view, volume, request)?, volume)?;
    }
    if volume.is_stored_elsewhere() && kind != Remove {
        return Err(Obstacle::StoredElsewhere);
    } else if kind != ListBackups
        && let Some(other) = group.relocation(view)
    {
        return Err(Obstacle::Busy {
            operation: super::describe(view, other),
            volume: volume.name.clone(),
        });
    } else if matches!(kind, Backup | Snapshot | Move) && !group.is_available(view) {
        return Err(unavailable(view, volume));
    }

    let is_running = |other: &VolumeOperation| other.kind() == kind && !other.has_ended();
    if kind.is_backup_job() && operations_on(view, volume).any(is_running) {
        let what = match kind {
            Backup => "a backup of it",
            Verify => "a check of its backups",
            _ => "a drill of it",
        };
        return Err(Obstacle::BackupJobRuns { what });
    }

    let keeps_volumes = kind == Failover && request.to == group.node_id && group.is_disputed(view);
    let mut warnings = Vec::new();
    let mut sources = Vec::new();
    let to = match kind {
        ListBackups if is_up(view, group.node_id) => group.node_id,
        ListBackups => {
            let mut managers = view.nodes().iter().filter(|node| node.member.is_some());
            managers
                .find(|manager| manager.status.gets_traffic())
                .map_or(group.node_id, |manager| &manager.id)
        }
        Snapshot
            if group
                .volumes
                .iter()
                .any(|volume| volume.snapshot(&request.snapshot).is_some()) =>
        {
            return Err(Obstacle::SnapshotExists {
                name: request.snapshot.clone(),
            });
        }
        Backup | Verify | Drill | Snapshot => group.node_id,
        RemoveSnapshot => match snapshot_holders(volume, request)[..] {
            [node_id] => node_id,
            ref several => {
                let names: Vec<String> = several.iter().map(|id| node_name(view, id)).collect();
                return Err(Obstacle::AmbiguousSnapshot {
                    nodes: names.join(" and "),
                });
            }
        },
        Remove => removal(view, volume, &request.on)?,
        Move if stays_on_node(view, volume, request) => {
            group.require_followers()?;
            group.volumes.truncate(1);
            group.node_id
        }
        Move => {
            let target = relocation(view, &group, &request.to, |_| true)?;
            // Any other hold ends by itself, and the move waits for that after its first copy.
            if let Err(hold @ Hold::Down(_)) = members::may_stop(view, &group, now) {
                return Err(Obstacle::Held(hold));
            }
            &target.id
        }
        Failover if keeps_volumes => group.node_id,
        Failover => failover_target(view, &group, &request.to)?,
        Restore => {
            let planned = restore(view, policies, &mut group, request)?;
            sources = planned.sources;
            planned.to
        }
    };
    if !is_up(view, to) {
        return Err(Obstacle::TargetDown {
            node: node_name(view, to),
        });
    }
    match kind {
        ListBackups | Verify | RemoveSnapshot | Remove => group.volumes.truncate(1),
        Backup if request.only => group.volumes.truncate(1),
        Backup | Drill => group
            .volumes
            .retain(|volume| policies.backup(volume).is_some()),
        Failover | Restore => {
            warnings.extend(split_warning(view, policies, &group));
            // A rollback, and the recovery of a whole cluster, take all members back.
if !keeps_volumes && request.release.is_none() && !group.awaits_restore() {
                warnings.extend(members::rewind_warnings(view, &group));
            }
        }
        Move => warnings.extend(group.folders().map(|(volume, path)| {
            format!(
                "after the move, the data of {path} is in volume {}; the files at that path stay, but are no longer used",
                volume.name
            )
        })),
        Snapshot => {}
    }
    if kind.relocates() && to != group.node_id {
        warnings.extend(left_behind(view, policies, &group, to));
        warnings.extend(members::crowding_warning(view, &group, to));
    }
    let reuses_volumes = kind == Failover && group.was_on(view, to);
    Ok(VolumeOperation {
        reuses_volumes: reuses_volumes || keeps_volumes,
        source_ids: sources.iter().map(|source| source.id.clone()).collect(),
        // Of any other copy, its node says which instant it shows.
        taken_at: group.copy_time(view, to).filter(|_| reuses_volumes),
        request: VolumeRequest {
            release: None,
            ..request.clone()
        },
        volume_ids: group
            .volumes
            .iter()
            .map(|volume| volume.id.clone())
            .collect(),
        from: group.node_id.to_owned(),
        to: to.to_owned(),
        phase_since: now,
        warnings,
        ..VolumeOperation::default()
    })
}

/// Names the backups and snapshots that stay on the node of a group when that goes `to` another.
fn left_behind(view: &View, policies: &Policies<'_>, group: &Group<'_>, to: &str) -> Vec<String> {
    let from = node_name(view, group.node_id);
    let to = node_name(view, to);

    let mut warnings = Vec::new();
    for volume in group.volumes.iter().filter(|_| is_up(view, group.node_id)) {
        let name = &volume.name;
        if let Some(policy) = policies.backup(volume)
            && let Ok(Location::Directory(directory)) = Location::parse(&policy.to)
        {
            warnings.push(format!(
                "the backups of volume {name} are in {} on {from}; unless {to} mounts the same directory, copy them there",
                directory.display()
            ));
        }
        if volume
            .on(group.node_id)
            .is_some_and(|holding| !holding.snapshots.is_empty())
        {
            warnings.push(format!(
                "the snapshots of volume {name} stay on {from}, so a rollback with data needs that node"
            ));
        }
    }
    warnings
}

/// Whether a move only takes the files of a volume out of a project's folder. That is all it can do
/// on a single server.
fn stays_on_node(view: &View, volume: &Volume, request: &VolumeRequest) -> bool {
    volume.folder().is_some() && (request.to == volume.node_id || view.nodes().len() == 1)
}

/// Returns the IDs of the nodes that have the snapshot which a request names.
fn snapshot_holders<'a>(volume: &'a Volume, request: &VolumeRequest) -> Vec<&'a str> {
    volume
        .holdings
        .iter()
        .filter(|holding| request.on.is_empty() || holding.node_id == request.on)
        .filter(|holding| {
            holding
                .snapshots
                .iter()
                .any(|snapshot| snapshot.name == request.snapshot)
        })
        .map(|holding| &*holding.node_id)
        .collect()
}

/// Fails unless the `source` of the backups that are needed for a volume has any.
fn require_backups(
    policies: &Policies<'_>,
    source: &Volume,
    volume: &Volume,
) -> Result<(), Obstacle> {
    let subject = if source.id == volume.id {
        "it"
    } else {
        &source.name
    };
    if policies.left_out.contains(&*source.id) {
        Err(Obstacle::LeftOut)
    } else if policies.backup(source).is_none() && !source.is_stored_elsewhere() {
        Err(Obstacle::NoBackups {
            subject: subject.to_owned(),
        })
    } else {
        Ok(())
    }
}

/// Returns all that is needed to read the backups of the volume that a request names.
pub fn backup_access(
    view: &View,
    request: &VolumeRequest,
) -> Result<BackupAccess, VolumeRequestError> {
    let volume = find(view, request)?;
    let policies = Policies::of(view);
    let access = require_backups(&policies, volume, volume).and_then(|()| {
        let access = policies.access(view, volume);
        access.ok_or(Obstacle::NoSecret)
    });
    access.map_err(|why| VolumeRequestError::Because(volume.name.clone(), why.to_string()))
}

/// The warning for taking over from a node that may only be cut off. Without leases, even the tasks
/// of a service that was removed meanwhile may still run there.
pub(super) fn split_warning(
    view: &View,
    policies: &Policies<'_>,
    group: &Group<'_>,
) -> Option<String> {
    let volume = group.volumes[0];
    let replication = policies.replication(volume);
    let has_leases = replication.is_some_and(|(_, policy)| policy.failover_age_ms > 0)
        && !group.users.is_empty()
        && !was_lost_without_leases(view, group);
    let is_down = node_condition(view, group.node_id) == NodeCondition::Down;
    let what = match unfenced(view, group) {
        Some(writer) => format!("{writer} still runs"),
        None if is_down && !has_leases => "its containers still run".to_owned(),
        None => return None,
    };
    Some(format!(
        "if {} {ONLY_CUT_OFF}, {what} there, on the old data; switch that host off",
        volume.node_name
    ))
}

fn unavailable(view: &View, volume: &Volume) -> Obstacle {
    let state = match newest(view, volume) {
        Newest::LiveOn(node_id) => {
            return Obstacle::JustFound {
                node: node_name(view, node_id),
            };
        }
        _ if !is_up(view, &volume.node_id) => "is down",
        _ if is_lost(view, &volume.node_id) => "has a failed disk",
        _ if let Some(choice) = dispute(view, volume) => return Obstacle::Disputed(choice),
        _ => "no longer has it, or another volume of its service",
    };
    Obstacle::Unavailable {
        node: volume.node_name.clone(),
        state,
    }
}

/// A slot or container that may still write to the volumes on a lost node, because no lease stops
/// it.
pub(super) fn unfenced<'a>(view: &'a View, group: &Group<'a>) -> Option<String> {
    if is_up(view, group.node_id) {
        return None;
    }
    let slot = group.writers(view).find(|(_, task)| !has_lease(view, task));
    let container = || Some(format!("container {}", group.unleased_container()?));
    slot.map(|(user, _)| user.name()).or_else(container)
}

/// Whether the node of a group was lost before it had said that its volumes are only written under
/// leases, or before their users had asked for leases. The managers may have forgotten the tasks
/// that ran there without one.
pub(super) fn was_lost_without_leases(view: &View, group: &Group<'_>) -> bool {
    let mut holdings = group
        .volumes
        .iter()
        .filter_map(|volume| volume.on(group.node_id));
    if holdings.any(|holding| holding.requires_leases == Some(false)) {
        return true;
    }
    let users = group.users.iter();
    let revisions = users.flat_map(|user| view.revisions_of(&user.service.id));
    let leased = revisions.filter(|revision| revision.task.placement.at_most_one);
    let first_at = leased.map(|revision| revision.meta.created_at).min();
    let lost_at = group.volumes[0].lost_at;
    first_at
        .zip(lost_at)
        .is_some_and(|(first_at, lost_at)| first_at > lost_at)
}

/// The name of a slot that needs a volume.
fn user_of(view: &View, volume: &Volume) -> Option<String> {
    on_node(view, &volume.name, &volume.node_id).filter(|current| current.id == volume.id)?;
    let users = crate::data::users_on(view, &volume.node_id);
    let user = users.iter().find(|user| {
        !user.has_ended(view) && user.sources.iter().any(|(name, _)| *name == volume.name)
    });
    user.map(crate::data::User::name)
}

fn removal<'a>(view: &View, volume: &Volume, node_id: &'a str) -> Result<&'a str, Obstacle> {
    // A person may give up the newest replica of a lost volume, so that another one can take over.
    let has_other_replica = volume.holdings.iter().any(|other| {
        other.node_id != node_id
            && offers_replica(view, &other.node_id)
            && volume.replica_time(&other.node_id).is_some()
    });
    let is_spare = has_other_replica
        && match newest(view, volume) {
            Newest::CopyOn(best) => best == node_id || !volume.is_live_on(node_id),
            _ => false,
        };
    match user_of(view, volume).filter(|_| !is_spare) {
        Some(user) => Err(Obstacle::InUse { user: user.clone() }),
        None => Ok(node_id),
    }
}

fn failover_target<'a>(view: &'a View, group: &Group<'_>, to: &str) -> Result<&'a str, Obstacle> {
    let has_copy =
        |node: &Node| (to.is_empty() || node.id == to) && group.copy_time(view, &node.id).is_some();
    let has_newer_copy = |node: &Arc<Node>| {
        let mut volumes = group.volumes.iter();
        has_copy(node)
            && offers_replica(view, &node.id)
            && volumes.any(|volume| is_ahead(view, volume, &node.id))
    };

    if group.is_disputed(view)
        && !view.nodes().iter().any(has_newer_copy)
        && let Some(choice) = group
            .volumes
            .iter()
            .find_map(|volume| dispute(view, volume))
    {
        Err(Obstacle::Disputed(choice))
    } else if group.can_move(view) {
        Err(Obstacle::NeedsNoFailover {
            node: node_name(view, group.node_id),
        })
    } else if view.nodes().iter().any(|node| has_copy(node)) {
        // The node in the record has only a replica if the volume has moved since a restored
        // backup.
        let home = view
            .nodes()
            .get(group.node_id)
            .filter(|node| has_copy(node));
        let is_best = |node: &&Arc<Node>| {
            offers_replica(view, &node.id) && group.require_newest(view, &node.id).is_ok()
        };
        let node_id = match home.filter(is_best) {
            Some(home) => group.require_followers().map(|()| &home.id)?,
            None => &relocation(view, group, to, has_copy)?.id,
        };
        group.require_newest(view, node_id)?;
        // Such a copy can neither be used nor removed, so naming a node is the way to give it up.
        let is_stranded = |other: &&Arc<Node>| {
            let is_home = other.id == group.node_id && group.is_available(view);
            let is_newer = group.freshness(view, &other.id) > group.freshness(view, node_id);
            !is_lost(view, &other.id) && (is_home || is_newer)
        };
        match view.nodes().iter().find(is_stranded) {
            Some(other) if to.is_empty() => Err(Obstacle::StrandedCopy {
                holder: node_name(view, &other.id),
                volume: group.volumes[0].name.clone(),
                target: node_name(view, node_id),
            }),
            _ => Ok(node_id),
        }
    } else {
        let nodes = if to.is_empty() {
            "no node has a".to_owned()
        } else {
            format!("{} has no", node_name(view, to))
        };
        Err(Obstacle::NoCompleteCopy { nodes })
    }
}
