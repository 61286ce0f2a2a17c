//! Returns the volumes of a stack to their snapshots, for `rollback --with-data`.
//!
//! The deployment lists the snapshots that are left. The nodes check all of them while the services
//! still run, so a damaged one changes nothing. Then the services rest until none is left.
//!
//! Each restore is an ordinary operation, so a new leader goes on with it. A volume that has moved
//! since returns to the node that has its snapshot.

use model::OperationKind::Restore;
use model::OperationPhase::{Activate, Prepare};
use model::{Deployment, ReleaseSnapshot, Volume, VolumeOperation};
use spec::Timestamp;
use spec::volume::{BEFORE_RELEASE, BEFORE_RESTORE, snapshot_name};
use store::{Change, View};

use super::application::{foreign_writer, uncovered};
use super::before_release::new_operation;
use super::group::{Group, is_up};
use super::obstacle::{Obstacle, StepError};
use super::request::create;
use super::restore::place;
use crate::plan::Ids;
use crate::release::{self, Refusal};
use crate::service::slots::{is_runnable, may_live, node_name};
use crate::stack;

/// Returns the snapshots that bring back the data of a deployment, each with a text for people.
///
/// # Errors
/// It has none, or one of them can't be used.
pub(crate) fn planned_restores(
    view: &View,
    target: &Deployment,
    now: Timestamp,
) -> Result<Vec<(ReleaseSnapshot, String)>, Refusal> {
    let application: Vec<_> = target.spec.services.iter().collect();
    let exists = |id: &str| view.volumes().get(id).is_some();
    let snapshots = release::to_restore(target.number, &target.snapshots, &application, exists)?;

    let mut planned = Vec::new();
    for snapshot in &snapshots {
        for later in view
            .deployments_of(&target.stack_id)
            .filter(|other| other.number > target.number)
        {
            let services: Vec<_> = later.spec.services.iter().collect();
            release::check_not_too_late(snapshot, &application, &services, &later.snapshots)?;
        }

        let operation = operation_for(view, &target.spec.name, snapshot, &snapshots, now)?;
        let mut text = release::loss(snapshot, operation.taken_at.unwrap_or_default(), now);
        if operation.from != operation.to {
            text = format!("{text}, and returns to {}", node_name(view, &operation.to));
        }
        planned.push((snapshot.clone(), text));
    }
    Ok(planned)
}

/// Names the data of a deployment that its snapshots don't bring back.
pub(crate) fn data_without_snapshot(view: &View, target: &Deployment) -> Vec<String> {
    let application: Vec<_> = target.spec.services.iter().collect();
    let is_covered = |volume: &Volume| {
        let mut snapshots = target.snapshots.iter();
        snapshots.any(|snapshot| snapshot.volume_id == volume.id && !is_late(target, snapshot))
    };

    let missing = uncovered(view, &application, is_covered).into_iter();
    missing.map(|data| data.name).collect()
}

/// Whether a volume was left out of the first snapshot after a deployment, and only got one before
/// a later release. The names of snapshots sort by their times.
fn is_late(target: &Deployment, snapshot: &ReleaseSnapshot) -> bool {
    snapshot.name.starts_with(BEFORE_RELEASE)
        && release::outstanding(&target.snapshots)
            .any(|other| other.name.starts_with(BEFORE_RELEASE) && other.name < snapshot.name)
}

/// Plans the restore of a snapshot, together with those among `all` that were taken with it.
fn operation_for(
    view: &View,
    stack: &String,
    snapshot: &ReleaseSnapshot,
    all: &[ReleaseSnapshot],
    now: Timestamp,
) -> Result<VolumeOperation, Refusal> {
    let find = |snapshot: &ReleaseSnapshot| {
        let volume = view.volumes().get(&snapshot.volume_id)?;
        let (found, node_id) = volume.snapshot(&snapshot.name)?;
        Some((volume, (&volume.node_id, node_id, found.taken_at?)))
    };
    let (volume, whereabouts) = find(snapshot).ok_or_else(|| Refusal::Gone(snapshot.clone()))?;
    let (_, node_id, taken_at) = whereabouts;

    let mut operation = new_operation(Restore, volume, node_id, &snapshot.name, now);
    operation.taken_at = Some(taken_at);
    for other in all.iter().filter(|other| *other != snapshot) {
        if other.name == snapshot.name
            && find(other).is_some_and(|(_, theirs)| theirs == whereabouts)
        {
            operation.volume_ids.push(other.volume_id.clone());
        }
    }

    check(view, stack, volume, &operation).map_err(|obstacle| Refusal::Blocked {
        volume: volume.name.clone(),
        node: node_name(view, node_id),
        why: obstacle.to_string(),
    })?;
    Ok(operation)
}

fn check(
    view: &View,
    stack: &String,
    volume: &Volume,
    operation: &VolumeOperation,
) -> Result<(), Obstacle> {
    for node_id in [&operation.to, &operation.from] {
        if !is_up(view, node_id) {
            let node = node_name(view, node_id);
            return Err(Obstacle::TargetDown { node });
        }
    }
    if let Some(user) = foreign_writer(view, volume, Some(stack)) {
        return Err(Obstacle::InUse { user });
    }

    let group = Group::of(view, operation, &volume.node_id);
    if let Some(other) = group.relocation(view) {
        return Err(Obstacle::Busy {
            operation: super::describe(view, other),
            volume: volume.name.clone(),
        });
    }
    place(view, &group, volume, &operation.request).map(drop)
}

/// How far the nodes are with checking the snapshots of a rollback.
pub(crate) enum SnapshotCheck {
    /// Some have not been checked yet.
    Running,
    /// One can't be restored, for this reason.
    Failed(String),
    /// All can be restored.
    Passed,
}

/// Judges the snapshots that a rollback has yet to restore.
pub(crate) fn check_restores(view: &View, rollback: &Deployment, now: Timestamp) -> SnapshotCheck {
    let mut result = SnapshotCheck::Passed;
    for snapshot in &rollback.restores {
        let Some(operation) = operation_of(view, rollback, snapshot) else {
            let planned =
                operation_for(view, &rollback.spec.name, snapshot, &rollback.restores, now);
            if let Err(refusal) = planned {
                return SnapshotCheck::Failed(refusal.to_string());
            }
            result = SnapshotCheck::Running;
            continue;
        };

        if !operation.error.is_empty() {
            let volume = &operation.request.volume;
            let why = &operation.error;
            return SnapshotCheck::Failed(format!("volume {volume} can't be restored: {why}"));
        }
        let is_checked = operation.phase() > Prepare || operation.report.done;
        if !is_checked || !operation.report.error.is_empty() {
            result = SnapshotCheck::Running;
        }
    }
    result
}

/// Whether a restore may go on to replace its volumes. One that belongs to a rollback waits until
/// all snapshots have been checked, and all services have stopped.
///
/// # Errors
/// The rollback has been given up.
pub(super) fn may_replace(
    view: &View,
    operation: &VolumeOperation,
    now: Timestamp,
) -> Result<bool, StepError> {
    let Some(id) = &operation.request.release else {
        return Ok(true);
    };
    let rollback = view.deployments().get(id);
    let rollback = rollback
        .filter(|rollback| rollback.is_returning_data())
        .ok_or(StepError::Cancelled)?;

    Ok(rollback.is_replacing_volumes()
        && is_at_rest(view, &rollback.stack_id)
        && matches!(check_restores(view, rollback, now), SnapshotCheck::Passed))
}

/// Returns the next step of a deployment that returns data; `None` if it has to wait.
pub(super) fn step(
    view: &View,
    deployment: &Deployment,
    now: Timestamp,
    ids: Ids<'_>,
) -> Option<Vec<Change>> {
    if !deployment.is_returning_data() {
        return None;
    }
    let restores = &deployment.restores;
    let begun = |snapshot| operation_of(view, deployment, snapshot);

    // A restore that has succeeded is recorded before the failure of another one.
    let has_succeeded = |one: &&VolumeOperation| one.has_ended() && one.error.is_empty();
    if let Some(operation) = restores.iter().filter_map(begun).find(has_succeeded) {
        return Some(conclude(view, deployment, operation));
    }

    if let SnapshotCheck::Failed(why) = check_restores(view, deployment, now) {
        let mut operations = restores.iter().filter_map(begun);
        let is_busy = operations.any(|other| !other.has_ended() && other.phase() >= Activate);
        // As long as the services run, the release undoes the rollback.
        if is_busy || !deployment.is_replacing_volumes() {
            return None;
        }
        let why = format!("{why}{}", already_restored(view, deployment));
        return Some(vec![Change::update(stack::abandon(deployment, why))]);
    }

    let next = restores.iter().find(|snapshot| begun(snapshot).is_none())?;
    let mut operation = operation_for(view, &deployment.spec.name, next, restores, now).ok()?;
    operation.id = ids();
    operation.request.release = Some(deployment.id.clone());
    Some(create(view, operation))
}

fn operation_of<'a>(
    view: &'a View,
    deployment: &Deployment,
    snapshot: &ReleaseSnapshot,
) -> Option<&'a VolumeOperation> {
    let mut operations = view.operations().iter().map(AsRef::as_ref);
    operations.find(|operation: &&VolumeOperation| {
        operation.request.release.as_ref() == Some(&deployment.id)
            && operation.volume_ids.contains(&snapshot.volume_id)
    })
}

/// Names the volumes that a rollback has replaced before it has failed; empty if there are none.
fn already_restored(view: &View, deployment: &Deployment) -> String {
    let names: Vec<&str> = view
        .operations()
        .iter()
        .filter(|operation| operation.request.release.as_ref() == Some(&deployment.id))
        .filter(|operation| operation.has_ended() && operation.error.is_empty())
        .flat_map(|operation| &operation.volume_ids)
        .filter_map(|id| Some(view.volumes().get(id)?.name.as_str()))
        .collect();
    if names.is_empty() {
        return String::new();
    }
    format!(
        "; {} has been restored already, so repeat the rollback to restore the rest",
        names.join(", ")
    )
}

/// Whether no task of the newer version is left that could reach the old data.
fn is_at_rest(view: &View, stack_id: &str) -> bool {
    view.deployed_services_of(stack_id)
        .flat_map(|service| view.tasks_of(&service.id))
        .all(|task| task.status.state().is_final() || !(is_runnable(task) || may_live(view, task)))
}

fn conclude(view: &View, known: &Deployment, operation: &VolumeOperation) -> Vec<Change> {
    let mut deployment = known.clone();
    let restored: Vec<ReleaseSnapshot> = deployment
        .restores
        .extract_if(.., |snapshot| {
            operation.volume_ids.contains(&snapshot.volume_id)
        })
        .collect();

    let mut changes = stack::edit_snapshots(view, &known.stack_id, known.number - 1, |record| {
        for snapshot in &restored {
            let volume = view.volumes().get(&snapshot.volume_id);
            let replaced_at = volume.and_then(|volume| replaced_at(volume, operation));
            let kept = snapshot_name(BEFORE_RESTORE, replaced_at.unwrap_or(operation.phase_since));
            release::note_restore(record, snapshot, &kept);
        }
    });
    changes.push(Change::update(deployment));
    changes
}

/// Returns the time after which a node names the snapshot of the files that a restore has replaced.
fn replaced_at(volume: &Volume, operation: &VolumeOperation) -> Option<Timestamp> {
    if operation.from != operation.to {
        return volume.moved_at;
    }
    let snapshots = volume.on(&operation.to)?.snapshots.iter();
    let kept = snapshots.filter(|snapshot| snapshot.name.starts_with(BEFORE_RESTORE));
    kept.filter_map(|snapshot| snapshot.taken_at).max()
}
