//! Says what an operation on volumes is doing.

use model::OperationKind::{
    Backup, Drill, Failover, ListBackups, Move, Remove, RemoveSnapshot, Restore, Snapshot, Verify,
};
use model::OperationPhase::{Activate, Copy, Ended, Finish, Prepare, Start, Stop};
use model::VolumeOperation;
use spec::units::progress;
use store::View;

use super::group::{Group, is_up};
use super::lease::holds_leases;
use super::members;
use crate::service::slots::node_name;

/// What an operation is doing.
pub fn describe(view: &View, operation: &VolumeOperation) -> String {
    let to = node_name(view, &operation.to);
    let group = Group::of(view, operation, &operation.from);
    let what = match operation.kind() {
        ListBackups => return "listing its backups".to_owned(),
        Backup => return "backing up".to_owned(),
        Verify => return "reading its backups back".to_owned(),
        Drill => return "trying out its last backup".to_owned(),
        Snapshot => return "taking a snapshot".to_owned(),
        RemoveSnapshot | Remove => return format!("deleting files on {to}"),
        Move if operation.is_moving_back() => format!("moving back to {to}"),
        Move => format!("moving to {to}"),
        Failover if operation.keeps_volumes() => format!("going on with the files on {to}"),
        Failover => format!("failing over to the copy on {to}"),
        Restore => format!("restoring on {to}"),
    };
    let sizes = group
        .volumes
        .iter()
        .filter_map(|volume| volume.on(&operation.from));
    let size = sizes.fold(0, |sum: u64, holding| sum.saturating_add(holding.bytes));
    let how = match (
        operation.phase(),
        group.running_job(view).filter(|_| operation.report.done),
    ) {
        (Prepare | Copy, Some(job)) => format!("waiting for the job {job} to end"),
        (Prepare, _) => "preparing".to_owned(),
        (Copy, _)
            if operation.report.done
                && let Err(hold) = members::may_stop(view, &group, operation.meta.updated_at) =>
        {
            format!("waiting: {hold}")
        }
        (Copy, _) if operation.report.done => {
            "waiting until its tasks have no upload or download".to_owned()
        }
        (Copy, _) if operation.report.bytes == 0 => "copying".to_owned(),
        (Copy, _) => {
            let report = &operation.report;
            format!(
                "copying, {}",
                progress(report.bytes, size, report.bytes_per_second)
            )
        }
        (Stop, _) if !is_up(view, &operation.from) && holds_leases(view, &operation.from) => {
            "waiting for the leases of its tasks to expire".to_owned()
        }
        (Stop, _) => "stopping its tasks".to_owned(),
        (Finish, _) => "sending the last changes".to_owned(),
        (Activate, _) => "switching over".to_owned(),
        (Start, _) if !operation.reruns.is_empty() => format!(
            "starting its tasks, and running {} again",
            operation.reruns.join(", ")
        ),
        (Start, _) => "starting its tasks".to_owned(),
        (Ended, _) => "ended".to_owned(),
    };
    format!("{what}: {how}")
}
