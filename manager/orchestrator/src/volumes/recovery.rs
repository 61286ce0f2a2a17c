//! Brings the volumes of a cluster back after it was restored from a backup.
//!
//! If its nodes are given up, their slots keep their claims, and so wait for their data like those
//! of any removed node. The managers restore each volume that has backups on a node that can run
//! its users. A slot with other data waits until a person gives that up.
//!
//! The cluster that was backed up may still exist. So a volume that comes from a backup, and not
//! from its node, is another writer for its repository.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use super::obstacle::Obstacle;
use crate::service::rerun;
use model::volume::{BackupHistory, Inheritance};
use model::{
    ClaimState, DataClaim, MountSpec, OperationKind, Service, Volume, VolumeOperation,
    VolumeRequest, anonymous_volume,
};
use safeguards::backup::{History, LATEST};
use spec::Timestamp;
use spec::mount::normal;
use store::{Change, View};

use super::automatic::request;
use super::coverage::nested;
use super::group::{is_claimed, named, on_node, operations_on, relocation_of};
use super::policy::{Policies, of_service};
use super::request::plan;
use crate::data;
use crate::plan::{Plan, after};
use crate::service::slots::{NodeCondition, condition_of, node_name};

/// The pause after a restore that has failed.
const RETRY_AFTER: Duration = Duration::from_mins(1);

/// The text in place of a node's ID if it is not known which node has had a volume.
const UNKNOWN_NODE: &str = "an earlier node";

/// What becomes of the slots whose data is in no backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataWithoutBackups {
    /// The slots wait for a person.
    Wait,
    /// The slots start with empty volumes and directories.
    StartEmpty,
}

/// Returns the changes for a restored cluster whose nodes may come back with their volumes.
pub fn inherit(view: &View) -> Vec<Change> {
    let node_ids: Vec<String> = view.nodes().iter().map(|node| node.id.clone()).collect();

    let volumes = view.volumes().iter();
    let on_nodes = volumes.filter(|volume| volume.inheritance() != Inheritance::AwaitsRestore);
    on_nodes
        .map(|volume| {
            Change::update(Volume {
                inheritance: Inheritance::Unconfirmed.into(),
                possible_nodes: node_ids.clone(),
                ..Volume::clone(volume)
            })
        })
        .collect()
}

/// Returns the changes for a restored cluster whose nodes are all given up, and the warnings about
/// data that doesn't come back by itself. The caller has added the [`unreported`] volumes, and
/// removes the nodes afterwards.
pub fn recover(view: &View, rest: DataWithoutBackups) -> (Vec<Change>, Vec<String>) {
    let (restored, mut warnings) = restored_volumes(view);
    let operations = view.operations().iter();
    let mut changes: Vec<Change> = operations.map(|old| Change::remove(&**old)).collect();

    for known in view.volumes().iter() {
        changes.push(if restored.iter().any(|volume| volume.id == known.id) {
            Change::update(Volume {
                inheritance: Inheritance::AwaitsRestore.into(),
                holdings: Vec::new(),
                former_nodes: Vec::new(),
                ..Volume::clone(known)
            })
        } else {
            Change::remove(&**known)
        });
    }

    let mut lost = BTreeMap::<String, Vec<&str>>::new();
    let mut emptied: Vec<&Service> = Vec::new();
    for claim in view.claims().iter() {
        if restored.iter().any(|volume| is_for(view, claim, volume)) {
            // Otherwise it would end with the task that was placed there.
            changes.push(Change::update(DataClaim {
                state: ClaimState::Used.into(),
                task_id: String::new(),
                ..DataClaim::clone(claim)
            }));
            continue;
        }

        let service = view.services().named(&claim.service_name);
        let is_dispensable = claim.state() == ClaimState::Tentative
            || service.is_some_and(|service| needs_no_backup(service, claim));
        if is_dispensable || rest == DataWithoutBackups::StartEmpty {
            changes.push(Change::remove(&**claim));
            if claim.state() != ClaimState::Tentative && data::is_active(view, claim) {
                emptied.extend(service.map(|service| &**service));
            }
        }

        if claim.state() == ClaimState::Tentative || !data::is_active(view, claim) {
            continue;
        }
        let slot = format!("{}.{}", claim.service_name, claim.slot);
        if is_dispensable {
            let source = &claim.source;
            warnings.push(format!(
                "{slot} starts with an empty {source}, which its backups leave out"
            ));
        } else {
            lost.entry(slot).or_default().push(&claim.source);
        }
    }

    let lost = lost
        .into_iter()
        .map(|(slot, sources)| (slot, sources.join(" and ")));
    warnings.extend(lost.map(|(slot, source)| match rest {
        DataWithoutBackups::Wait => format!(
            "{slot} waits, because {source} has no backups; `minictl service move --without-data {slot} NODE` gives up only that"
        ),
        DataWithoutBackups::StartEmpty => {
            format!("{slot} starts with an empty {source}, which has no backups")
        }
    }));

    warnings.extend(unclaimed_volumes(view, &restored));

    let undone = rerun::undo_all(view, &emptied);
    changes.extend(undone.changes);
    warnings.extend(undone.warnings);
    (changes, warnings)
}

/// Names the volumes that are mounted, but that no slot waits for, such as those of global
/// services.
fn unclaimed_volumes(view: &View, restored: &[&Volume]) -> Vec<String> {
    let mut warnings = Vec::new();
    for service in view.services().iter() {
        for mount in &service.spec.task.container.mounts {
            let name = &mount.source;
            let had_files = named(view, name)
                .iter()
                .any(|volume| !volume.is_stored_elsewhere());
            // The files of a project are in the backup of the cluster.
            if had_files
                && mount.files.is_none()
                && view.claims_to(name).next().is_none()
                && restored.iter().all(|volume| volume.name != *name)
            {
                let service = &service.spec.name;
                warnings.push(format!(
                    "{service} starts with an empty {name}, which has no backups"
                ));
            }
        }
    }
    warnings
}

/// Returns the volumes that are restored, and a warning for each that has to wait for its service.
fn restored_volumes(view: &View) -> (Vec<&Volume>, Vec<String>) {
    let policies = Policies::of(view);
    let mut restored: Vec<&Volume> = Vec::new();
    let mut warnings = Vec::new();

    for volume in view.volumes().iter() {
        let name = &volume.name;
        let is_wanted = is_claimed(view, name, &volume.node_id);
        match policies.backup(volume) {
            Some(policy) if is_wanted || global_user(view, volume).is_some() => {
                let inner = nested(view, volume, &policy.without).into_iter();
                restored.push(volume);
                restored.extend(inner.map(|nested| nested.volume));
            }
            Some(_) => warnings.push(format!(
                "volume {name} is not restored, because no service keeps its data in it; `minictl volume extract` gets its files"
            )),
            // Its stack was removed, or its slot was scaled away.
            None if is_wanted && volume.backups.last_good.is_some() && !is_in_use(view, volume) => {
                restored.push(volume);
                restored.extend(anonymous_beside(view, volume));
                warnings.push(format!(
                    "volume {name} is restored when a service with `x-backup` for it uses it again"
                ));
            }
            None => {}
        }
    }
    (restored, warnings)
}

fn is_for(view: &View, claim: &DataClaim, volume: &Volume) -> bool {
    volume.node_id == data::node_of(view, claim)
        && volume.sources().any(|source| source == claim.source)
}

fn is_in_use(view: &View, volume: &Volume) -> bool {
    let mut claims = view.claims_to(&volume.name);
    claims.any(|claim| data::is_active(view, claim))
}

/// Returns the anonymous volumes of the slots that have used a volume. Without their service, it is
/// not known which of them are nested in it.
fn anonymous_beside<'a>(view: &'a View, volume: &'a Volume) -> impl Iterator<Item = &'a Volume> {
    let slots = view.claims_to(&volume.name);
    let claims = slots.flat_map(|own| {
        let of_service = view.claims_of(&own.service_name);
        of_service.filter(|other| other.anonymous && other.slot == own.slot)
    });
    claims.filter_map(|claim| on_node(view, &claim.source, &volume.node_id))
}

/// Creates the volumes with `x-backup` that no node had reported when the cluster was backed up,
/// with their claims. They may have got data and backups afterwards.
pub fn unreported(view: &View, now: Timestamp) -> Vec<Change> {
    let mut changes = Vec::new();
    let mut view = view.clone();
    for service in view.services().iter().cloned().collect::<Vec<_>>() {
        let policies = of_service(&service);
        for slot in 1..=data::slot_count(&service).max(1) {
            for mount in &service.spec.task.container.mounts {
                let source = mount.directory_volume.as_ref().unwrap_or(&mount.source);
                let name = data::expand(source, &service, slot).unwrap_or_default();
                if policies
                    .get(&name)
                    .is_some_and(|policy| policy.backup.is_some())
                    && !data::has_placeholder(&name)
                    && named(&view, &name).is_empty()
                {
                    let created = create_lost(&view, &service, slot, mount, name, now);
                    view = after(&view, &created);
                    changes.extend(created);
                }
            }
        }
    }
    changes
}

/// Creates a volume on the node that has the other data of a slot, and lets the slot claim it.
fn create_lost(
    view: &View,
    service: &Service,
    slot: u64,
    mount: &MountSpec,
    name: String,
    now: Timestamp,
) -> Vec<Change> {
    let own = view.claims_of(&service.spec.name);
    let mut claims = view
        .claims_to(&name)
        .chain(own.filter(|claim| claim.slot == slot));
    let node_id = claims.next().map_or(UNKNOWN_NODE, |claim| &claim.node_id);

    let directory = mount.volume_for_directory();
    let created_ns = now.as_millis() * 1_000_000;
    let volume = Volume {
        id: spec::volume::id(&name, created_ns.into()),
        created_ns,
        has_options: directory.is_some(),
        labels: directory.map_or(mount.labels.clone(), |(_, spec)| spec.labels),
        node_id: node_id.to_owned(),
        node_name: node_name(view, node_id),
        name: name.clone(),
        ..Volume::default()
    };

    let claims = volume
        .sources()
        .filter_map(|source| data::claim_on(view, service, slot, source, node_id));
    let mut changes: Vec<Change> = claims.collect();
    changes.push(Change::create(volume));
    changes
}

/// Whether a claim is for a mount that the backups of its service were told to do `without`.
fn needs_no_backup(service: &Service, claim: &DataClaim) -> bool {
    let policies = of_service(service).into_values();
    let backups = policies.filter_map(|policy| policy.backup.as_ref());
    backups.flat_map(|policy| &policy.without).any(|target| {
        let target = normal(Path::new(target));
        let mounts = service.spec.task.container.mounts.iter();
        let mut sources = mounts
            .filter(|mount| normal(Path::new(&mount.target)) == target)
            .filter_map(|mount| data::expand(&mount.local_source()?, service, claim.slot));
        let target = target.display().to_string();
        claim.source == anonymous_volume(&claim.service_name, claim.slot, &target)
            || sources.any(|source| source == claim.source)
    })
}

/// Returns a restore that can begin, and notes in `timers` when one is tried again.
pub(super) fn next(
    view: &View,
    policies: &Policies<'_>,
    now: Timestamp,
    timers: &mut Plan,
) -> Option<VolumeOperation> {
    for (volume, _) in policies.backups.values() {
        if volume.inheritance() != Inheritance::AwaitsRestore {
            continue;
        }
        // The pause also ends if the clock has gone back.
        match last_failure(view, volume) {
            Some(failed) if failed.phase_since.is_within(RETRY_AFTER, now) => {
                timers.recheck_at(failed.phase_since + RETRY_AFTER);
            }
            _ if let Ok(operation) = restore(view, policies, volume, now) => {
                return Some(operation);
            }
            _ => {}
        }
    }
    None
}

/// Says what keeps a volume that awaits its restore from getting it.
pub(super) fn obstacle(
    view: &View,
    policies: &Policies<'_>,
    volume: &Volume,
    now: Timestamp,
) -> Option<String> {
    // A nested volume comes with the one that it is mounted in.
    policies.backup(volume)?;
    if relocation_of(view, volume).is_none()
        && let Err(why) = restore(view, policies, volume, now)
    {
        return Some(why.to_string());
    }

    let failed = last_failure(view, volume)?;
    Some(format!(
        "{}; that is tried again until it works, or until its service gives the volume up; if the backups are elsewhere now, change `repo` in its `x-backup`, and run `minictl up -d`",
        failed.error
    ))
}

/// Whether a global service waits for the restore of a volume.
pub(super) fn is_for_global_service(view: &View, policies: &Policies<'_>, volume: &Volume) -> bool {
    volume.inheritance() == Inheritance::AwaitsRestore
        && policies.backup(volume).is_some()
        && global_user(view, volume).is_some()
}

/// Returns a global service that has a policy for a volume.
fn global_user<'a>(view: &'a View, volume: &Volume) -> Option<&'a Service> {
    let mut services = view.services().iter().map(AsRef::as_ref);
    services.find(|service: &&Service| {
        service.spec.is_global() && of_service(service).contains_key(&volume.name)
    })
}

/// Lets a volume write its backups under a new ID, which the restore with `operation_id` gives it.
pub(super) fn become_other_writer(volume: &mut Volume, operation_id: &str, now: Timestamp) {
    volume.new_backup_owner = Some(safeguards::backup::owner_id(&[operation_id]));
    volume.backups = BackupHistory::new(volume.backups.to.clone(), History::since(now));
}

fn last_failure<'a>(view: &'a View, volume: &Volume) -> Option<&'a VolumeOperation> {
    let operations = operations_on(view, volume);
    operations
        .filter(|operation| operation.kind().relocates() && !operation.error.is_empty())
        .filter(|operation| !operation.has_used_other_repository(&volume.id, &volume.backups.to))
        .max_by_key(|operation| operation.meta.version)
}

fn restore(
    view: &View,
    policies: &Policies<'_>,
    volume: &Volume,
    now: Timestamp,
) -> Result<VolumeOperation, Obstacle> {
    let mut to = String::new();
    if let Some(service) = global_user(view, volume) {
        let mut nodes = view.nodes().iter();
        let suitable = nodes.find(|node| {
            condition_of(node) == NodeCondition::Active && data::suits(&service.spec.task, node)
        });
        let name = &service.spec.name;
        let node = suitable.ok_or_else(|| Obstacle::NoNodeForService {
            name: name.to_owned(),
        })?;
        to.clone_from(&node.id);
    }

    let request = VolumeRequest {
        to,
        at: Some(LATEST),
        all: true,
        ..request(OperationKind::Restore, volume)
    };
    plan(view, policies, volume, &request, now)
}
