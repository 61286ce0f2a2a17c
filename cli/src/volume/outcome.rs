//! Prints how work on the backups of volumes has gone.

use model::VolumeRequest;
use spec::backup::{Backup, Cause, Consent, Duty, Outcome, Trouble};
use spec::units::decimal;

use super::instant::time;
use crate::cluster_volumes;
use crate::failure::{Failure, print, warn};
use crate::remote::Client;

/// Lets the managers carry out a duty, and prints the outcome for each volume. Returns the exit
/// code.
pub(super) fn in_cluster(
    client: &Client,
    request: &VolumeRequest,
    duty: Duty,
) -> Result<i32, Failure> {
    let ended = cluster_volumes::run_to_end(client, request)?;
    let results = &ended.operation.report.results;
    if results.is_empty() {
        // No node has begun it, or an older version has done it.
        let done = ended.require_success(client)?;
        for (name, backup) in done.volumes.iter().zip(done.operation.report.backups) {
            print(&success(name, duty, &backup.into()))?;
        }
        return Ok(0);
    }
    let mut code = 0;
    for (name, result) in ended.volumes.iter().zip(results) {
        code = code.max(show(name, duty, result.outcome())?);
    }
    Ok(code)
}

/// Prints the outcome for one volume, and returns the exit code.
pub(super) fn show(name: &str, duty: Duty, outcome: Outcome) -> Result<i32, Failure> {
    let report = match outcome {
        Ok(report) => report,
        Err(failure) => {
            let cause = format!("volume {name}: {failure}");
            let message = match failure.cause {
                Cause::Foreign | Cause::Lost => {
                    Trouble::of_backup(cause, failure.cause, name).to_string()
                }
                Cause::Damage => format!("{cause}; `minictl volume backup {name}` repairs that"),
                Cause::Other | Cause::Cancelled => cause,
            };
            return Ok(Failure::new(message).report());
        }
    };
    for warning in &report.warnings {
        warn(&format!("volume {name}: {warning}"));
    }
    if let Some(full) = &report.shrunk_from {
        warn(&format!(
            "volume {name} has shrunk from {}, so backup {} and all before it are kept; if that was meant, run `{}`",
            decimal(full.bytes),
            full.short_id(),
            Consent::AcceptSize.command(name)
        ));
    }
    match report.backups.last() {
        Some(backup) => print(&success(name, duty, backup)).map(|()| 0),
        None if duty == Duty::Probe => Ok(0),
        None => Ok(Failure::new(format!("volume {name} has no backups")).report()),
    }
}

fn success(name: &str, duty: Duty, backup: &Backup) -> String {
    let instant = time(backup.taken_ms);
    match duty {
        Duty::Probe => String::new(),
        Duty::BackUp => format!(
            "Backed up {name} as of {instant}: {}, {} uploaded\n",
            decimal(backup.bytes),
            decimal(backup.added_bytes)
        ),
        Duty::ReadBack => format!("Verified the backups of {name}; the last one is of {instant}\n"),
        Duty::Drill => format!(
            "Backup {} of {name}, as of {instant}, has passed its drill\n",
            backup.short_id()
        ),
    }
}
