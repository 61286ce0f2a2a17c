//! The arguments of `minictl volume`.

pub(crate) mod backups;
pub(crate) mod local;
mod reach;

use clap::Subcommand;

use backups::{
    BackupArgs, BackupsArgs, DrillArgs, ExtractArgs, FilesArgs, RestoreArgs, VerifyArgs,
};
use local::{
    CancelArgs, CreateArgs, FailoverArgs, InspectArgs, LsArgs, MoveArgs, PruneArgs, RmArgs,
    RmSnapshotArgs, SnapshotArgs, SnapshotsArgs,
};

/// Manage volumes
#[derive(Debug, Subcommand)]
pub(crate) enum VolumeCommand {
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    Create(CreateArgs),
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    Inspect(InspectArgs),
    Prune(PruneArgs),
    Snapshot(SnapshotArgs),
    Snapshots(SnapshotsArgs),
    RmSnapshot(RmSnapshotArgs),
    Backup(BackupArgs),
    Backups(BackupsArgs),
    Verify(VerifyArgs),
    Drill(DrillArgs),
    Files(FilesArgs),
    Extract(ExtractArgs),
    Restore(RestoreArgs),
    Move(MoveArgs),
    Failover(FailoverArgs),
    Cancel(CancelArgs),
}
