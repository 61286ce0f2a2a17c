//! Begins the backups, checks and drills that are due.

use model::{OperationKind, Volume, VolumeOperation, VolumeRequest};
use safeguards::backup::{BackupJob, History};
use spec::Timestamp;
use store::View;

use super::group::{is_up, operations_on};
use super::policy::Policies;
use super::request::plan;
use crate::plan::Plan;

/// Returns an operation that is due, and notes in `timers` when the others will be. One that can't
/// begin for long is reported as late.
pub(super) fn next(
    view: &View,
    policies: &Policies<'_>,
    now: Timestamp,
    timers: &mut Plan,
) -> Option<VolumeOperation> {
    let due_at = |volume: &Volume, job| {
        let policy = policies.backup(volume)?;
        History::from(&volume.backups).due_at(job, &policy.plan(), now)
    };

    for (volume, _) in policies.backups.values() {
        for job in BackupJob::ALL {
            match due_at(volume, job) {
                Some(due_at) if due_at > now => timers.recheck_at(due_at),
                Some(_) if may_begin(view, volume, job) => {
                    let request = VolumeRequest {
                        kind: kind_of(job).into(),
                        volume: volume.name.clone(),
                        ..VolumeRequest::default()
                    };
                    let Ok(mut operation) = plan(view, policies, volume, &request, now) else {
                        continue;
                    };

                    // Volumes that are due together show one instant. The others have their own
                    // time.
                    let is_due = |id: &String| {
                        view.volumes().get(id).is_some_and(|other| {
                            due_at(other, job).is_some_and(|due_at| due_at <= now)
                                && may_begin(view, other, job)
                        })
                    };
                    if job == BackupJob::BackUp {
                        operation.volume_ids.retain(is_due);
                    }
                    return Some(operation);
                }
                _ => {}
            }
        }
    }
    None
}

/// Checks whether a job may begin now. Only a backup begins while less urgent work on the backups
/// of its volume is under way.
fn may_begin(view: &View, volume: &Volume, job: BackupJob) -> bool {
    let unfinished = operations_on(view, volume).filter(|operation| !operation.has_ended());
    let mut running = unfinished.filter_map(VolumeOperation::backup_job);
    is_up(view, &volume.node_id) && running.all(|other| job == BackupJob::BackUp && other > job)
}

fn kind_of(job: BackupJob) -> OperationKind {
    match job {
        BackupJob::Probe => OperationKind::ListBackups,
        BackupJob::BackUp => OperationKind::Backup,
        BackupJob::ReadBack => OperationKind::Verify,
        BackupJob::Drill => OperationKind::Drill,
    }
}
