//! Takes the snapshots that releases wait for, and removes them when they have expired.
//!
//! The [stage](SnapshotStage) in the service says whose turn it is. The planner of the service ends
//! `Waiting` and `Copied`. In the other two, an operation on each node copies the volumes: in
//! `Prepare` while the old tasks run, and in `Finish` just before the first new one starts. All
//! services of a release wait for the same snapshot.

use std::collections::BTreeSet;
use std::time::Duration;

use model::OperationKind::{RemoveSnapshot, Snapshot};
use model::OperationPhase::{Start, Stop};
use model::volume::LocalCopies;
use model::{
    PendingSnapshot, ReleaseSnapshot, Service, ServiceSpec, SnapshotStage, Stack, Volume,
    VolumeOperation, VolumeRequest,
};
use spec::Timestamp;
use spec::volume::BEFORE_RELEASE;
use store::{Change, View};

use super::application::{NoSnapshot, uncovered, written_by};
use super::group::{is_up, operations_on, relocation_of};
use super::request::create;
use crate::plan::{Ids, Plan};
use crate::release::{self, Effect, Refusal, RollbackSnapshot, TURN_OFF};
use crate::{data, stack};

/// How often the age of snapshots is checked.
const EXPIRY_INTERVAL: Duration = Duration::from_hours(1);
/// How long copies that were made during a build wait for its release.
const MAX_WAIT_FOR_RELEASE: Duration = Duration::from_mins(15);

/// Returns the names of the services whose volumes are copied before the release of `service`.
///
/// Any program may migrate any data of its application, so these are all that have volumes. A
/// volume that can't be copied now only holds the release up if that is
/// [known to change it](release::directly_affected).
pub(crate) fn writers_to_snapshot(
    view: &View,
    service: &ServiceSpec,
    effect: Effect,
    application: &[&ServiceSpec],
) -> Vec<String> {
    if !release::needs_snapshot(service, effect, application) {
        return Vec::new();
    }
    let has_volumes = |spec: &ServiceSpec| !written_by(view, spec).is_empty();
    let affected = release::directly_affected(service, effect, application, has_volumes);

    let others = application.iter().copied();
    others
        .filter(|other| other.name != service.name)
        .chain([service])
        .filter(|writer| has_volumes(writer))
        .filter(|writer| {
            affected.iter().any(|known| known.name == writer.name)
                || obstacle(view, writer).is_none()
        })
        .map(|writer| writer.name.clone())
        .collect()
}

/// Returns why the volumes of a service can't be copied now.
fn obstacle(view: &View, writer: &ServiceSpec) -> Option<NoSnapshot> {
    let volumes = written_by(view, writer);
    if volumes.iter().any(|volume| !is_up(view, &volume.node_id)) {
        Some(NoSnapshot::Unavailable)
    } else if volumes.iter().any(|volume| is_full(view, volume)) {
        Some(NoSnapshot::NoRoom)
    } else {
        None
    }
}

/// Whether the disk of a volume has no room for a snapshot, and no earlier one would expire.
fn is_full(view: &View, volume: &Volume) -> bool {
    volume.on(&volume.node_id).is_some_and(|holding| {
        let needed = || {
            rollback_snapshot(view, volume).filter(|rollback_snapshot| rollback_snapshot.is_needed)
        };
        holding.lacks_room && expired(holding, needed(), Timestamp::MAX).is_empty()
    })
}

/// Returns a warning for each part of an application's data that is not among the volumes with the
/// names `copied`.
pub(crate) fn snapshot_warnings(
    view: &View,
    application: &[&ServiceSpec],
    copied: &BTreeSet<String>,
) -> Vec<String> {
    let mut warnings = Vec::new();
    for data in uncovered(view, application, |volume| copied.contains(&volume.name)) {
        let writer = application.iter().find(|spec| spec.name == data.writer);
        if let Some(reason) = data.obstacle.or_else(|| obstacle(view, writer?)) {
            warnings.push(release::no_snapshot_warning(
                &data.name,
                &reason.to_string(),
            ));
        }
    }
    warnings
}

/// Lets the nodes copy the volumes of a stack while its next release is being built. That release
/// takes the copies over, and they are deleted if none comes.
pub fn prepare_snapshot(view: &View, stack: &Stack, now: Timestamp, ids: Ids<'_>) -> Vec<Change> {
    let services = || view.deployed_services_of(&stack.id);
    if stack.removing || services().any(|service| service.release.pending.is_some()) {
        return Vec::new();
    }

    let writers = services().map(|service| &service.spec);
    let mut volumes = all_volumes(view, writers.filter(|spec| obstacle(view, spec).is_none()));
    volumes.retain(|volume| {
        let lacks_room = volume.on(&volume.node_id).is_some_and(|on| on.lacks_room);
        !lacks_room && !operations_on(view, volume).any(is_unclaimed)
    });
    volumes.sort_by_key(|volume| &volume.node_id);

    let mut changes = Vec::new();
    for on_one_node in volumes.chunk_by(|one, other| one.node_id == other.node_id) {
        if let Some(mut operation) = next_copy(view, on_one_node, "", now) {
            operation.id = ids();
            operation.request.release = Some(stack.id.clone());
            changes.extend(create(view, operation));
        }
    }
    changes
}

/// Whether an operation copies volumes for a release that has not been deployed yet.
fn is_unclaimed(operation: &VolumeOperation) -> bool {
    operation.is_release_snapshot()
        && operation.request.snapshot.is_empty()
        && !operation.has_ended()
}

/// Returns the names of the volumes that are copied before the release of a service.
///
/// # Errors
/// The disk of one has no room, and no earlier snapshot would expire to make some.
pub(crate) fn planned_snapshots(
    view: &View,
    service: &Service,
    application: &[&ServiceSpec],
) -> Result<Vec<String>, Refusal> {
    let Some(pending) = &service.release.pending else {
        return Ok(Vec::new());
    };

    let mut names = Vec::new();
    for volume in volumes_of(view, pending, application.iter().copied()) {
        if is_full(view, volume) {
            return Err(Refusal::NoRoom {
                volume: volume.name.clone(),
                service: service.spec.name.clone(),
            });
        }
        names.push(volume.name.clone());
    }
    Ok(names)
}

fn volumes_of<'a, 's>(
    view: &'a View,
    pending: &PendingSnapshot,
    services: impl Iterator<Item = &'s ServiceSpec>,
) -> Vec<&'a Volume> {
    all_volumes(
        view,
        services.filter(|spec| pending.writers.contains(&spec.name)),
    )
}

/// Returns the volumes of some services that can be copied, each once.
fn all_volumes<'a, 's>(
    view: &'a View,
    writers: impl Iterator<Item = &'s ServiceSpec>,
) -> Vec<&'a Volume> {
    let mut volumes: Vec<&Volume> = writers.flat_map(|spec| written_by(view, spec)).collect();
    volumes.sort_by_key(|volume| (&volume.name, &volume.id));
    volumes.dedup_by_key(|volume| volume.id.clone());
    volumes
}

/// Returns the snapshot for which an operation works, unless its service no longer waits for it.
fn awaited<'a>(view: &'a View, operation: &VolumeOperation) -> Option<&'a PendingSnapshot> {
    let service = view.services().get(operation.request.release.as_ref()?)?;
    let pending = service.release.pending.as_ref()?;
    (pending.name == operation.request.snapshot && pending.error.is_none()).then_some(pending)
}

/// Whether a new task waits for nothing but the last pass of this operation. It may be a task of
/// any service that shares the snapshot.
pub(super) fn is_due(view: &View, operation: &VolumeOperation) -> bool {
    let services = || view.services().iter();
    services()
        .flat_map(|service| &service.release.pending)
        .filter(|pending| {
            pending.name == operation.request.snapshot
                && pending.stage() == SnapshotStage::Finishing
        })
        .flat_map(|pending| volumes_of(view, pending, services().map(|service| &service.spec)))
        .any(|volume| operation.volume_ids.contains(&volume.id))
}

/// Plans one step. It has no changes if all snapshots have to wait.
pub(super) fn step(view: &View, now: Timestamp, ids: Ids<'_>) -> Plan {
    let mut plan = Plan::default();
    if let Some(operation) = view.operations().iter().find(|one| is_void(view, one, now)) {
        plan.changes.push(Change::remove(&**operation));
    } else if let Some(removal) = next_removal(view, now, &mut plan) {
        let id = ids();
        plan.changes = create(view, VolumeOperation { id, ..removal });
    } else {
        let mut services = view.services().iter();
        let changes = services.find_map(|service| advance(view, service, now, &mut *ids));
        plan.changes = changes.unwrap_or_default();
    }
    plan
}

/// Whether an operation is no longer needed, or has to begin again when its volumes are ready.
fn is_void(view: &View, operation: &VolumeOperation, now: Timestamp) -> bool {
    let is_ready = |id: &String| {
        let volume = view.volumes().get(id);
        volume.is_some_and(|volume| volume.node_id == operation.to && can_be_copied(view, volume))
    };
    if !operation.is_release_snapshot() || operation.has_ended() {
        return false;
    }

    let is_wanted = if is_unclaimed(operation) {
        may_be_claimed(view, operation, now)
    } else {
        awaited(view, operation).is_some()
    };
    !is_wanted || !operation.volume_ids.iter().all(is_ready)
}

/// Whether the release for which an operation was begun may still come, or waits for a snapshot.
fn may_be_claimed(view: &View, operation: &VolumeOperation, now: Timestamp) -> bool {
    let stack_id = operation.request.release.as_deref().unwrap_or_default();
    let mut deployments = view.deployments_of(stack_id);
    if deployments.any(|deployment| deployment.meta.created_at > operation.meta.created_at) {
        let mut services = view.deployed_services_of(stack_id);
        return services.any(|service| service.release.pending.is_some());
    }

    let has_waited =
        operation.phase() == Stop && now > operation.phase_since + MAX_WAIT_FOR_RELEASE;
    view.stacks().get(stack_id).is_some() && !has_waited
}

/// A relocation in its last phase waits for the very task that waits for the snapshot.
fn can_be_copied(view: &View, volume: &Volume) -> bool {
    is_up(view, &volume.node_id)
        && relocation_of(view, volume).is_none_or(|relocation| relocation.phase() == Start)
}

fn advance(view: &View, known: &Service, now: Timestamp, ids: Ids<'_>) -> Option<Vec<Change>> {
    let mut pending = known.release.pending.clone()?;
    if pending.stage() == SnapshotStage::Waiting || pending.error.is_some() || known.removing {
        return None;
    }
    let volumes = volumes_of(view, &pending, view.services().iter().map(|one| &one.spec));

    // All services of one deployment share the snapshot of a volume.
    let mut missing = Vec::new();
    let mut running = Vec::new();
    for &volume in &volumes {
        let is_for_it = |operation: &&VolumeOperation| {
            operation.is_release_snapshot() && operation.request.snapshot == pending.name
        };
        match operations_on(view, volume).find(is_for_it) {
            Some(operation) if !operation.has_ended() => running.push(operation),
            Some(operation) if !operation.error.is_empty() => {
                pending.error = Some(format!(
                    "the snapshot of volume {} before the release has failed: {}; {TURN_OFF}",
                    volume.name, operation.error
                ));
            }
            None if volume.snapshot(&pending.name).is_none() => missing.push(volume),
            _ => {}
        }
    }

    if pending.error.is_none() {
        pending.error = lost_node(view, known, &missing);
    }
    if pending.error.is_none() {
        if !missing.is_empty() {
            let mut operation = next_copy(view, &missing, &pending.name, now)?;
            operation.request.release = Some(known.id.clone());
            return Some(start_or_claim(view, operation, ids));
        }
        if running.is_empty() {
            return Some(conclude(view, known, &pending, &volumes));
        }

        let is_copied = running.iter().all(|operation| operation.phase() >= Stop);
        if pending.stage() != SnapshotStage::Copying || !is_copied {
            return None;
        }
        pending.set_stage(SnapshotStage::Copied);
    }

    let mut service = known.clone();
    service.release.pending = Some(pending);
    Some(vec![Change::update(service)])
}

/// Returns an error if the node of a `missing` volume is down, and the service could start without
/// that node. It would otherwise wait for as long as the node is away.
fn lost_node(view: &View, service: &Service, missing: &[&Volume]) -> Option<String> {
    let volume = missing.iter().find(|one| !is_up(view, &one.node_id))?;
    let own = written_by(view, &service.spec);
    let waits_anyway =
        service.waiting.is_some() || own.iter().any(|own| own.node_id == volume.node_id);

    (!waits_anyway).then(|| {
        format!(
            "the snapshot of volume {} before the release has failed: {} is down; deploy again",
            volume.name, volume.node_name
        )
    })
}

/// Stores a new operation, or lets one from the build do its work. One that has copied other
/// volumes is removed first, so that the disk needs no room for both.
fn start_or_claim(view: &View, operation: VolumeOperation, ids: Ids<'_>) -> Vec<Change> {
    let prepared = view.operations().iter().find(|other| {
        let mut volume_ids = other.volume_ids.iter();
        is_unclaimed(other) && volume_ids.any(|id| operation.volume_ids.contains(id))
    });

    match prepared {
        Some(prepared) if prepared.volume_ids == operation.volume_ids => {
            vec![Change::update(VolumeOperation {
                request: operation.request,
                ..VolumeOperation::clone(prepared)
            })]
        }
        Some(prepared) => vec![Change::remove(&**prepared)],
        None => {
            let id = ids();
            create(view, VolumeOperation { id, ..operation })
        }
    }
}

/// Returns the operation for the `missing` volumes of one node, unless these are not ready.
fn next_copy(
    view: &View,
    missing: &[&Volume],
    name: &str,
    now: Timestamp,
) -> Option<VolumeOperation> {
    let first = missing.first()?;
    let mut operation = new_operation(Snapshot, first, &first.node_id, name, now);
    operation.volume_ids.clear();

    for volume in missing.iter().filter(|one| one.node_id == first.node_id) {
        let makes_room = operations_on(view, volume)
            .any(|other| other.kind() == RemoveSnapshot && !other.has_ended());
        if makes_room || !can_be_copied(view, volume) {
            return None;
        }
        operation.volume_ids.push(volume.id.clone());
    }
    Some(operation)
}

/// Lets the new tasks start. The same transaction names the snapshots in the earlier deployments.
fn conclude(
    view: &View,
    known: &Service,
    pending: &PendingSnapshot,
    volumes: &[&Volume],
) -> Vec<Change> {
    let mut changes =
        stack::edit_snapshots(view, &known.stack_id, pending.after_deployment, |record| {
            for volume in volumes {
                let taken = ReleaseSnapshot {
                    volume: volume.name.clone(),
                    volume_id: volume.id.clone(),
                    name: pending.name.clone(),
                    restored: false,
                };
                release::note_snapshot(record, &taken);
            }
        });

    let mut service = known.clone();
    service.release.pending = None;
    service.release.taken = (!volumes.is_empty()).then(|| pending.name.clone());
    changes.push(Change::update(service));
    changes
}

/// Returns the operation that removes an expired snapshot of a volume that a service uses.
fn next_removal(view: &View, now: Timestamp, timers: &mut Plan) -> Option<VolumeOperation> {
    for volume in view.volumes().iter() {
        let mut snapshots = volume
            .holdings
            .iter()
            .flat_map(|holding| &holding.snapshots);
        if !snapshots.any(|snapshot| snapshot.name.starts_with(BEFORE_RELEASE))
            || !data::has_user(view, &volume.name, &volume.node_id)
        {
            continue;
        }
        timers.recheck_at(now + EXPIRY_INTERVAL);

        // An operation stays for a while after its end, which is the pause before another attempt.
        let is_free = |name: &&str| {
            let mut pending = view.services().iter().flat_map(|one| &one.release.pending);
            pending.all(|pending| pending.name != *name)
                && operations_on(view, volume).all(|other| {
                    other.request.snapshot != *name
                        || (other.has_ended() && other.kind() != RemoveSnapshot)
                })
        };
        for holding in volume.holdings.iter().filter(|on| is_up(view, &on.node_id)) {
            let names = expired(holding, rollback_snapshot(view, volume), now);
            if let Some(name) = names.into_iter().find(is_free) {
                return Some(new_operation(
                    RemoveSnapshot,
                    volume,
                    &holding.node_id,
                    name,
                    now,
                ));
            }
        }
    }
    None
}

fn expired<'a>(
    holding: &'a LocalCopies,
    rollback_snapshot: Option<RollbackSnapshot<'_>>,
    now: Timestamp,
) -> Vec<&'a str> {
    let snapshots = holding.snapshots.iter();
    let snapshots = snapshots.map(|snapshot| (&*snapshot.name, snapshot.taken_at));
    release::expired(snapshots, rollback_snapshot, holding.lacks_room, now)
}

/// A service that was updated by itself has no deployment that would name its snapshot.
fn rollback_snapshot<'a>(view: &'a View, volume: &Volume) -> Option<RollbackSnapshot<'a>> {
    let of_stack = view.stacks().iter().find_map(|stack| {
        let target = stack::rollback_target(view, stack)?;
        let is_needed = stack::fallback(view, stack).is_some();
        RollbackSnapshot::of(&target.snapshots, &volume.id, is_needed)
    });
    of_stack.or_else(|| {
        let services = data::services_of(view, volume).into_iter();
        let name = services
            .filter_map(|one| one.release.taken.as_deref())
            .max()?;
        Some(RollbackSnapshot {
            name,
            is_needed: false,
        })
    })
}

/// Returns an operation without an ID, for the snapshot with this name on a node.
pub(super) fn new_operation(
    kind: model::OperationKind,
    volume: &Volume,
    node_id: &str,
    snapshot: &str,
    now: Timestamp,
) -> VolumeOperation {
    VolumeOperation {
        request: VolumeRequest {
            kind: kind.into(),
            volume: volume.name.clone(),
            snapshot: snapshot.to_owned(),
            ..VolumeRequest::default()
        },
        automatic: kind != model::OperationKind::Restore,
        volume_ids: vec![volume.id.clone()],
        from: volume.node_id.clone(),
        to: node_id.to_owned(),
        phase_since: now,
        ..VolumeOperation::default()
    }
}
