//! Prints how work on backups has gone.

use client::Client;
use console::instant::time;
use console::warn;
use model::VolumeRequest;
use safeguards::backup::{
    Backup, BackupJob, BackupProblem, BackupSubject, Cause, Outcome, SafetyOverride,
};
use spec::units::decimal;

use crate::cluster_volumes;
use crate::failure::{Failure, print};

/// Lets the managers carry out a job, and prints the outcome for each volume. Returns the exit
/// code.
pub(crate) fn in_cluster(
    client: &Client,
    request: &VolumeRequest,
    job: BackupJob,
) -> Result<i32, Failure> {
    let ended = cluster_volumes::run_to_end(client, request)?;
    let results = &ended.operation.report.results;
    if results.is_empty() {
        // No node has begun it.
        ended.require_success(client)?;
        return Ok(0);
    }
    let mut code = 0;
    for (name, result) in ended.volumes.iter().zip(results) {
        let of = BackupSubject::Volume(name.clone());
        code = code.max(show(&of, job, result.outcome())?);
    }
    Ok(code)
}

/// Prints the outcome for one volume or the cluster, and returns the exit code.
pub(crate) fn show(of: &BackupSubject, job: BackupJob, outcome: Outcome) -> Result<i32, Failure> {
    let report = match outcome {
        Ok(report) => report,
        Err(failure) => {
            let cause = format!("{of}: {failure}");
            let message = match failure.cause {
                Cause::Foreign | Cause::Lost => {
                    BackupProblem::of_backup(cause, failure.cause, of).to_string()
                }
                Cause::Damage => format!("{cause}; `{}` repairs that", of.backup_command(None)),
                Cause::Other | Cause::Cancelled => cause,
            };
            return Ok(Failure::new(message).report());
        }
    };
    for warning in &report.warnings {
        warn(&format!("{of}: {warning}"));
    }
    if let Some(full) = &report.shrunk_from {
        warn(&format!(
            "{of} has shrunk from {}, so backup {} and all before it are kept; if that was meant, run `{}`",
            decimal(full.bytes),
            full.short_id(),
            of.backup_command(Some(SafetyOverride::AcceptSize))
        ));
    }
    match report.backups.last() {
        Some(backup) => print(&success(of, job, backup)).map(|()| 0),
        None if job == BackupJob::Probe => Ok(0),
        None => Ok(Failure::new(format!("{of} has no backups")).report()),
    }
}

fn success(of: &BackupSubject, job: BackupJob, backup: &Backup) -> String {
    let name = match of {
        BackupSubject::Volume(name) => name.clone(),
        BackupSubject::Cluster => of.to_string(),
    };
    let instant = time(backup.taken_at);
    match job {
        BackupJob::Probe => String::new(),
        BackupJob::BackUp => format!(
            "Backed up {name} as of {instant}: {}, {} uploaded\n",
            decimal(backup.bytes),
            decimal(backup.added_bytes)
        ),
        BackupJob::ReadBack => {
            format!("Verified the backups of {name}; the last one is of {instant}\n")
        }
        BackupJob::Drill => format!(
            "Backup {} of {name}, as of {instant}, has passed its drill\n",
            backup.short_id()
        ),
    }
}
