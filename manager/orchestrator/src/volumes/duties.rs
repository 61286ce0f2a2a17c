//! Begins the backups, checks and drills that are due.

use model::{OperationKind, Volume, VolumeOperation, VolumeRequest};
use spec::Timestamp;
use spec::backup::{Duty, History};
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
    let due_at = |volume: &Volume, duty| {
        let policy = policies.backup(volume)?;
        History::from(&volume.backups).due_at(duty, &policy.plan(), now)
    };
    for (volume, _) in policies.backups.values() {
        for duty in Duty::ALL {
            match due_at(volume, duty) {
                Some(due_at) if due_at > now => timers.recheck_at(due_at),
                Some(_) if may_begin(view, volume, duty) => {
                    let request = VolumeRequest {
                        kind: kind_of(duty).into(),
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
                            due_at(other, duty).is_some_and(|due_at| due_at <= now)
                                && may_begin(view, other, duty)
                        })
                    };
                    if duty == Duty::BackUp {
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

/// Checks whether a duty may begin now. Only a backup begins while less urgent work on the backups
/// of its volume is under way.
fn may_begin(view: &View, volume: &Volume, duty: Duty) -> bool {
    let unfinished = operations_on(view, volume).filter(|operation| !operation.has_ended());
    let mut running = unfinished.filter_map(VolumeOperation::duty);
    is_up(view, &volume.node_id) && running.all(|other| duty == Duty::BackUp && other > duty)
}

fn kind_of(duty: Duty) -> OperationKind {
    match duty {
        Duty::Probe => OperationKind::ListBackups,
        Duty::BackUp => OperationKind::Backup,
        Duty::ReadBack => OperationKind::Verify,
        Duty::Drill => OperationKind::Drill,
    }
}
