//! `minictl cluster backup`.

use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};

use api::v1::{BackUpClusterRequest, BackupRequest, ScheduleClusterBackupsRequest};
use client::Client;
use console::{print_error, warn};
use model::volume::{Retention, StoredOverride};
use model::{ClusterBackups, OperationKind, VolumeRequest};
use safeguards::backup::{BackupJob, BackupSubject, SafetyOverride};
use spec::schedule::Schedule;
use sys::files::{Draft, Durable};

use super::repository::{RepositoryArgs, retention};
use crate::backups::{OverrideArgs, outcome};
use crate::cluster_volumes;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Back up the cluster on a schedule, or its state to a file
///
/// With --repo, the leader makes encrypted backups of the state, the secrets, the certificates, and
/// the images that were pushed to the cluster. It makes the first one now. Volumes have backups of
/// their own, by `x-backup` in the compose file.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl cluster backup --repo s3:https://s3.example.org/cluster --secret-file cluster.env --schedule @hourly
  minictl cluster backup --now
  minictl cluster backup -o cluster.backup

The password and the S3 keys must differ from those of all volumes, because they open the keys of the cluster.

Keep the secret file outside of the cluster too: 'minictl cluster restore' needs nothing else. After that, --take-over lets the \
restored cluster and its volumes write to their repositories.

A file has no images and is not encrypted. Keep it secret: it contains the cluster's keys.")]
pub(crate) struct Args {
    /// Write the state to this file, or - for standard output [default: -]
    #[arg(short, long, value_name = "FILE", conflicts_with_all = ["repo", "now", "off", "override"])]
    output: Option<PathBuf>,
    #[command(flatten)]
    repository: RepositoryArgs,
    /// Back up at these times: five fields as in cron, in UTC unless CRON_TZ=ZONE comes first
    #[arg(long, value_name = "SCHEDULE", default_value = "@hourly", requires = "repo", value_parser = schedule)]
    schedule: String,
    /// Keep only these backups, as `restic forget` does: daily=7,weekly=4 [default: all]
    #[arg(long, value_name = "COUNTS", requires = "repo", value_parser = retention)]
    keep: Option<Retention>,
    /// Make one of the scheduled backups now
    #[arg(long)]
    now: bool,
    /// End the schedule; the backups stay
    #[arg(long, conflicts_with_all = ["repo", "now", "override"])]
    off: bool,
    #[command(flatten)]
    safety_override: OverrideArgs,
}

pub(crate) fn backup(args: &Args, invocation: &Invocation) -> Outcome {
    let given = args.repository.given()?;
    let safety_override = args.safety_override.given();
    let client = invocation.client()?;
    if args.off {
        set_schedule(&client, None, None)?;
        print("The cluster is no longer backed up; its backups stay\n")?;
        return Ok(0);
    }
    match given {
        Some(mut backups) => {
            backups.policy.schedule.clone_from(&args.schedule);
            backups.policy.keep = args.keep.unwrap_or_default();
            set_schedule(&client, Some(backups), safety_override)?;
            print(&format!(
                "The cluster is backed up at `{}`\n",
                args.schedule
            ))?;
        }
        None if args.now || safety_override.is_some() => {}
        None => {
            write_file(&client, args.output.as_deref().unwrap_or(Path::new("-")))?;
            warn(
                "a backup file has neither the data of volumes nor the images that were built for the cluster; --repo includes those images",
            );
            return Ok(0);
        }
    }
    let mut code = back_up_now(&client, safety_override)?;
    if code == 0 && safety_override == Some(SafetyOverride::TakeOver) {
        code = take_over_volumes(&client)?;
    }
    warn_of_volumes_without_backups(&client)?;
    Ok(code)
}

/// A restore of the cluster could not bring these back.
fn warn_of_volumes_without_backups(client: &Client) -> Result<(), Failure> {
    let mut volumes = cluster_volumes::list(client)?;
    // An anonymous volume may be in the backups of the one that it is mounted in.
    let unprotected: Vec<&str> = volumes
        .iter()
        .filter(|volume| {
            !volume.has_backups
                && !volume.users.is_empty()
                && !cluster_volumes::is_anonymous(volume)
        })
        .map(|volume| &*volume.name)
        .collect();
    if !unprotected.is_empty() {
        warn(&format!(
            "no backup has the data of these volumes, because they have no `x-backup`: {}",
            unprotected.join(", ")
        ));
    }

    volumes.retain(|volume| volume.has_backups && volume.backup_ms == 0);
    for volume in volumes.iter().filter(|volume| volume.problems.is_empty()) {
        warn(&format!(
            "volume {0} has no backup until its schedule makes one; `minictl volume backup {0}` does that now",
            volume.name
        ));
    }
    Ok(())
}

fn schedule(text: &str) -> Result<String, Failure> {
    Schedule::parse(text)?;
    Ok(text.to_owned())
}

fn set_schedule(
    client: &Client,
    backups: Option<ClusterBackups>,
    safety_override: Option<SafetyOverride>,
) -> Result<(), Failure> {
    let request = ScheduleClusterBackupsRequest {
        backups,
        safety_override: StoredOverride::from(safety_override).into(),
    };
    client.schedule_cluster_backups(request)?;
    Ok(())
}

fn back_up_now(client: &Client, safety_override: Option<SafetyOverride>) -> Outcome {
    let request = BackUpClusterRequest {
        safety_override: StoredOverride::from(safety_override).into(),
    };
    let result = client.back_up_cluster(request)?;
    outcome::show(&BackupSubject::Cluster, BackupJob::BackUp, result.outcome())
}

/// Lets the volumes that were restored with the cluster write to their repositories. The cluster's
/// own backup comes first, because it says whose backups of them are the ones to restore.
fn take_over_volumes(client: &Client) -> Outcome {
    let mut code = 0;
    for volume in cluster_volumes::list(client)? {
        let is_restored = volume.backup_owner != volume.id && volume.backup_ms == 0;
        if volume.awaits_restore && volume.has_backups {
            let why = format!(
                "volume {} is not restored yet; repeat this when it is",
                volume.name
            );
            code = Failure::new(why).report();
        } else if is_restored && volume.has_backups {
            let node = Some(&volume.node_id);
            let request = VolumeRequest {
                safety_override: StoredOverride::TakeOver.into(),
                only: true,
                ..cluster_volumes::request(OperationKind::Backup, &volume.name, node)
            };
            let done = outcome::in_cluster(client, &request, BackupJob::BackUp);
            code = code.max(done.unwrap_or_else(Failure::report));
        }
    }
    Ok(code)
}

/// Writes it as a whole or not at all.
fn write_file(client: &Client, output: &Path) -> Outcome {
    if output == Path::new("-") {
        if io::stdout().is_terminal() {
            return Err(Failure::new(
                "refusing to write binary data to the terminal; use -o FILE",
            ));
        }
        fetch(client, &mut io::stdout().lock())?;
    } else {
        let failed =
            |error: io::Error| Failure::new(format!("write {}: {error}", output.display()));
        let mut draft = Draft::new(output).map_err(failed)?;
        fetch(client, &mut *draft)?;
        draft.publish(Durable::Yes).map_err(failed)?;
    }
    print_error("the backup contains the cluster's keys: keep it in a safe place");
    Ok(0)
}

fn fetch(client: &Client, to: &mut impl Write) -> Result<(), Failure> {
    let failed = |error| Failure::new(format!("write the backup: {error}"));
    let mut chunks = client.backup(BackupRequest {})?;
    while let Some(chunk) = client
        .run(chunks.message())
        .map_err(|status| client.error(&status))?
    {
        to.write_all(&chunk.data).map_err(failed)?;
    }
    to.flush().map_err(failed)
}
