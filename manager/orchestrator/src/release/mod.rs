//! The rules that tie a release to its data.
//!
//! - Before a release that [`needs_snapshot`], the volumes of a stack are copied. A rollback takes
//!   no snapshot, so that a full disk can't hold it up.
//! - Each earlier deployment remembers the first snapshot of a volume that was taken after it
//!   ([`note_snapshot`]). So neither a retry nor a later release changes what it returns to.
//! - A rollback runs no job that [`is_awaited`], and returns data only if a person asks for that.
//!   The snapshot then becomes the volume ([`note_restore`]), which needs no room.
//! - Snapshots are removed when they have [`expired`].

mod front_page;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::time::Duration;

use model::{DependencyCondition, ReleaseSnapshot, Service, ServiceSpec, SkippedRun};
use spec::Timestamp;
use spec::volume::{BEFORE_RELEASE, BEFORE_RESTORE, RELEASE_SNAPSHOTS_LABEL};

pub use front_page::FrontPage;

/// The number of snapshots that a volume keeps, besides the one for the next rollback.
const KEPT: usize = 2;
/// The time after which a snapshot is too old to return to.
const MAX_AGE: Duration = Duration::from_hours(7 * 24);

/// The advice for a directory of the host that gets no snapshot.
pub const FOLDER_ADVICE: &str =
    "if they are data, give the mount `x-backup`, and deploy that before the new image";

/// The advice for a release whose snapshot can't be taken.
pub const TURN_OFF: &str =
    "to deploy without a snapshot, give the service `x-snapshot: {releases: false}`";

/// The effect of a release on one service.
#[derive(Clone, Copy, Debug)]
pub struct Effect {
    /// Whether the service gets another image, or is new in its application.
    pub changes_image: bool,
    /// Whether new processes of the service start.
    pub starts: bool,
}

/// Whether a service of the application waits for this one to complete, as for a migration.
pub fn is_awaited(service: &ServiceSpec, application: &[&ServiceSpec]) -> bool {
    let mut dependencies = application.iter().flat_map(|other| &other.depends_on);
    !service.is_triggered()
        && dependencies.any(|on| {
            on.service == service.name
                && on.condition() == DependencyCondition::CompletedSuccessfully
        })
}

/// Whether a rollback has left out the current run of a service, which then needs no tasks.
pub fn is_skipped(service: &Service) -> bool {
    service.release.skipped == Some(current_run(service))
}

pub(crate) fn current_run(service: &Service) -> SkippedRun {
    SkippedRun {
        revision: service.revision,
        job_iteration: service.job_iteration,
    }
}

/// Whether the release of a service may change the form of its application's data. Most programs
/// migrate when they start.
pub fn needs_snapshot(service: &ServiceSpec, effect: Effect, application: &[&ServiceSpec]) -> bool {
    effect.starts
        && wants_snapshots(service)
        && (effect.changes_image || is_awaited(service, application))
}

/// Returns the services whose volumes the release of `service` is most likely to change. It doesn't
/// start without a snapshot of these.
///
/// A job usually reaches its database over the network, so the services that it depends on count.
/// If none of them has a volume, any service of the application may be that database.
pub fn directly_affected<'a>(
    service: &'a ServiceSpec,
    effect: Effect,
    application: &[&'a ServiceSpec],
    has_volumes: impl Fn(&ServiceSpec) -> bool,
) -> Vec<&'a ServiceSpec> {
    let mut writers = if !needs_snapshot(service, effect, application) {
        Vec::new()
    } else if is_awaited(service, application) {
        let reached = with_dependencies(service, application);
        if reached[1..].iter().any(|other| has_volumes(other)) {
            reached
        } else {
            application.to_vec()
        }
    } else {
        vec![service]
    };

    writers.retain(|writer| wants_snapshots(writer) && has_volumes(writer));
    writers
}

pub(crate) fn wants_snapshots(service: &ServiceSpec) -> bool {
    let label = service.task.container.labels.get(RELEASE_SNAPSHOTS_LABEL);
    label.is_none_or(|value| value != "false")
}

/// Returns a service, followed by all that it depends on directly or indirectly.
fn with_dependencies<'a>(
    service: &'a ServiceSpec,
    application: &[&'a ServiceSpec],
) -> Vec<&'a ServiceSpec> {
    let mut reached = vec![service];
    let mut next = 0;
    while let Some(&dependent) = reached.get(next) {
        for on in &dependent.depends_on {
            if reached.iter().all(|known| known.name != on.service) {
                reached.extend(application.iter().find(|other| other.name == on.service));
            }
        }
        next += 1;
    }
    reached
}

/// Adds a new snapshot to the record of an earlier deployment, unless the volume had changed
/// before.
pub fn note_snapshot(record: &mut Vec<ReleaseSnapshot>, taken: &ReleaseSnapshot) {
    record.retain(|known| known.volume_id != taken.volume_id || !known.restored);
    if record
        .iter()
        .all(|known| known.volume_id != taken.volume_id)
    {
        record.push(taken.clone());
    }
}

/// Notes in the record of an earlier deployment that a snapshot has become its volume. The files
/// that it has replaced are in the snapshot `kept`, to which the newer deployments can return.
pub fn note_restore(record: &mut Vec<ReleaseSnapshot>, restored: &ReleaseSnapshot, kept: &str) {
    let same = record
        .iter_mut()
        .find(|known| known.volume_id == restored.volume_id && known.name == restored.name);
    if let Some(known) = same {
        known.restored = true;
        return;
    }

    let replaced = ReleaseSnapshot {
        name: kept.to_owned(),
        ..restored.clone()
    };
    note_snapshot(record, &replaced);
}

/// Returns the snapshots in a deployment's record whose volumes may have another form by now.
pub fn outstanding(record: &[ReleaseSnapshot]) -> impl Iterator<Item = &ReleaseSnapshot> {
    record.iter().filter(|snapshot| !snapshot.restored)
}

/// Returns the snapshots that bring back the data of the deployment with this `number`, `record`
/// and `application`. A volume that it doesn't mount only counts if its ID still `exists`.
///
/// # Errors
/// The record names no snapshot.
pub fn to_restore(
    number: u64,
    record: &[ReleaseSnapshot],
    application: &[&ServiceSpec],
    exists: impl Fn(&str) -> bool,
) -> Result<Vec<ReleaseSnapshot>, Refusal> {
    let counts = |snapshot: &&ReleaseSnapshot| {
        let mut mounts = application
            .iter()
            .flat_map(|spec| &spec.task.container.mounts);
        exists(&snapshot.volume_id) || mounts.any(|mount| mount.source == snapshot.volume)
    };
    if !record.iter().any(|snapshot| counts(&snapshot)) {
        return Err(Refusal::NoSnapshots(number));
    }
    Ok(outstanding(record).filter(counts).cloned().collect())
}

/// Fails if a snapshot was only taken after a `later` deployment, whose `record` therefore names it
/// too, and that one may have changed the data of the `target` with snapshots turned off.
pub fn check_not_too_late(
    snapshot: &ReleaseSnapshot,
    target: &[&ServiceSpec],
    later: &[&ServiceSpec],
    record: &[ReleaseSnapshot],
) -> Result<(), Refusal> {
    let writes = |spec: &ServiceSpec| {
        let mut mounts = spec.task.container.mounts.iter();
        mounts.any(|mount| mount.source == snapshot.volume && !mount.read_only)
    };
    let is_unprotected = later
        .iter()
        .any(|spec| writes(spec) && !wants_snapshots(spec));

    for spec in later {
        let has_same_image = target.iter().any(|old| {
            old.name == spec.name && old.task.container.image == spec.task.container.image
        });
        if !has_same_image
            && (is_unprotected || !wants_snapshots(spec))
            && record.contains(snapshot)
        {
            return Err(Refusal::TooLate {
                volume: snapshot.volume.clone(),
                service: spec.name.clone(),
            });
        }
    }
    Ok(())
}

/// The snapshot of a volume that the next `rollback --with-data` would use.
#[derive(Clone, Copy, Debug)]
pub struct RollbackSnapshot<'a> {
    /// The name of the snapshot.
    pub name: &'a str,
    /// Whether no deployment has worked since, so that it must stay however old it is.
    pub is_needed: bool,
}

impl<'a> RollbackSnapshot<'a> {
    /// Finds it in the `record` of the deployment that a rollback returns to.
    pub fn of(record: &'a [ReleaseSnapshot], volume_id: &str, is_needed: bool) -> Option<Self> {
        let snapshot = outstanding(record).find(|snapshot| snapshot.volume_id == volume_id)?;
        Some(RollbackSnapshot {
            name: &snapshot.name,
            is_needed,
        })
    }
}

/// Returns the names of the snapshots of one volume that have to be removed. Only snapshots from
/// before releases expire. `lacks_room` says that the disk can't take another one.
pub fn expired<'a>(
    snapshots: impl Iterator<Item = (&'a str, Option<Timestamp>)>,
    rollback_snapshot: Option<RollbackSnapshot<'_>>,
    lacks_room: bool,
    now: Timestamp,
) -> Vec<&'a str> {
    let mut snapshots: Vec<_> = snapshots
        .filter(|(name, _)| name.starts_with(BEFORE_RELEASE))
        .collect();
    snapshots.sort_by_key(|(_, taken_at)| Reverse(*taken_at));

    let mut places = if lacks_room { 0 } else { KEPT };
    let mut expired = Vec::new();
    for (name, taken_at) in snapshots {
        let is_recent = taken_at.is_some_and(|taken_at| now < taken_at + MAX_AGE);
        match rollback_snapshot.filter(|rollback_snapshot| rollback_snapshot.name == name) {
            Some(rollback_snapshot) if rollback_snapshot.is_needed || is_recent => {}
            None if is_recent && places > 0 => places -= 1,
            _ => expired.push(name),
        }
    }
    expired
}

/// A deployment that has worked.
pub struct GoodDeployment<'a> {
    /// Its number.
    pub number: u64,
    /// The number of the deployment that it has restored, if it is a rollback.
    pub rollback_to: Option<u64>,
    /// Its services.
    pub services: Vec<&'a ServiceSpec>,
}

/// Returns the number of the deployment whose images some `services` go back to, as after a person
/// has reverted a commit. That one has the data which they need. `history` has the newest first.
pub fn reverted_to(services: &[&ServiceSpec], history: &[GoodDeployment<'_>]) -> Option<u64> {
    let has_same_images = |earlier: &&GoodDeployment<'_>| {
        services.iter().all(|service| {
            earlier.services.iter().any(|old| {
                old.name == service.name && old.task.container.image == service.task.container.image
            })
        })
    };
    let same = history.iter().find(has_same_images)?;

    // After a rollback, the images of a later release lead forward again.
    let running = history[0].rollback_to.unwrap_or(history[0].number);
    (same.number < running).then_some(same.number)
}

/// Returns the advice for the deployment with this `number`, which may not run on today's data;
/// `None` if its `record` shows no change of the data. `command` is the rollback to it.
pub fn advice(number: u64, record: &[ReleaseSnapshot], command: &str) -> Option<String> {
    let volumes: Vec<&str> = outstanding(record)
        .map(|snapshot| &*snapshot.volume)
        .collect();
    (!volumes.is_empty()).then(|| {
        format!(
            "the data in {} has not gone back; if the version of deployment {number} can't run on it, use `{command} --with-data`",
            volumes.join(", ")
        )
    })
}

/// Returns the reason that the history shows for a rollback to the deployment with this number.
pub fn rollback_reason(number: u64, with_data: bool) -> String {
    let data = if with_data { " with data" } else { "" };
    format!("rollback to {number}{data}")
}

/// Describes the writes that the return to a snapshot gives up.
pub fn loss(snapshot: &ReleaseSnapshot, taken_at: Timestamp, now: Timestamp) -> String {
    let age = spec::duration::rough(now - taken_at);
    let mut text = format!("gives up all writes since {taken_at:.0} ({age} ago)");

    // The volume doesn't descend from the files that a rollback has replaced.
    if snapshot.name.starts_with(BEFORE_RESTORE) {
        text.push_str(", and the older ones that the rollback at that time brought back");
    }
    text
}

/// Returns the warning for a volume or a directory that a release may change without a snapshot.
pub fn no_snapshot_warning(data: &str, reason: &str) -> String {
    format!(
        "{data} gets no snapshot before this release, so no rollback can return its files; {reason}"
    )
}

/// The reason why a release or a rollback is refused because of its data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The disk can't take the snapshot.
    #[error(
        "there is no room for a snapshot of volume {volume} before the release of {service}; make room on its disk (see `minictl system df`); {TURN_OFF}"
    )]
    NoRoom {
        /// The name of the volume.
        volume: String,
        /// The name of the service.
        service: String,
    },
    /// The deployment with this number has no snapshots.
    #[error(
        "no snapshot was taken after deployment {0}; roll back without --with-data, and see `minictl volume restore` for other copies of the data"
    )]
    NoSnapshots(u64),
    /// Only a part of the application's data has a snapshot.
    #[error(
        "the rollback can't restore all data, because there is no snapshot of {}; to restore the rest anyway, use `{command} --with-data --partial`",
        .data.join(", ")
    )]
    Partial {
        /// The volumes and directories that would stay as they are, for people.
        data: Vec<String>,
        /// The rollback to the deployment.
        command: String,
    },
    /// A snapshot no longer exists.
    #[error(
        "the snapshot {} of volume {} has expired, was removed, is damaged, or is on a node that has left; roll back without --with-data, and see `minictl volume restore` for other copies of the data",
        .0.name,
        .0.volume
    )]
    Gone(ReleaseSnapshot),
    /// A release without a snapshot lies between the target and the first snapshot.
    #[error(
        "volume {volume} has no snapshot from that deployment, because {service} was released without one; choose a later deployment with --to, or see `minictl volume restore` for other copies of the data"
    )]
    TooLate {
        /// The name of the volume.
        volume: String,
        /// The name of the service.
        service: String,
    },
    /// A snapshot exists, but can't become the volume now.
    #[error("volume {volume} can't return to its snapshot on {node}: {why}")]
    Blocked {
        /// The name of the volume.
        volume: String,
        /// The name of the node that has the snapshot.
        node: String,
        /// The obstacle, for people.
        why: String,
    },
    /// The rollback with this number is replacing volumes.
    #[error("deployment {0} is returning the data; try again when that has ended")]
    Busy(u64),
}
