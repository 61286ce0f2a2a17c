//! Where each verb of `minictl volume` runs, and which files it names.
//!
//! The patterns list every option, so that a new one does not compile until it is judged here.

use std::path::Path;

use remote::FileArgument;

use super::VolumeCommand;
use super::backups::{
    BackupArgs, BackupsArgs, DrillArgs, ExtractArgs, FilesArgs, RepositoryArgs, RestoreArgs,
    VerifyArgs,
};
use super::local::{
    CancelArgs, CreateArgs, FailoverArgs, InspectArgs, LsArgs, MoveArgs, PruneArgs, RmArgs,
    RmSnapshotArgs, Scope, SnapshotArgs, SnapshotsArgs,
};
use crate::arguments::reach::Reach;
use crate::backups::{ChoiceArgs, OverrideArgs};

impl VolumeCommand {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        match self {
            Self::Ls(LsArgs {
                quiet: _,
                format: _,
                filters: _,
                cluster: _,
            }) => Reach::host_or_cluster(),
            Self::Create(CreateArgs {
                driver: _,
                labels: _,
                options,
                name: _,
            }) => {
                let files = options
                    .iter()
                    .filter_map(|option| option.strip_prefix("o=@"));
                Reach::host().naming(files.map(|path| FileArgument::SmallFile(path.into())))
            }
            Self::Rm(RmArgs {
                force: _,
                node: _,
                volumes: _,
            }) => Reach::host_or_cluster(),
            Self::Inspect(InspectArgs {
                format: _,
                volumes: _,
            }) => Reach::host(),
            Self::Prune(PruneArgs {
                all: _,
                filters: _,
                force: _,
            }) => Reach::host(),
            Self::Snapshot(SnapshotArgs {
                name: _,
                max_pause: _,
                scope: Scope { node: _, local: _ },
                volume: _,
            }) => Reach::host_or_cluster(),
            Self::Snapshots(SnapshotsArgs {
                format: _,
                local: _,
                volume: _,
            }) => Reach::host_or_cluster(),
            Self::RmSnapshot(RmSnapshotArgs {
                scope: Scope { node: _, local: _ },
                volume: _,
                snapshots: _,
            }) => Reach::host_or_cluster(),
            Self::Backup(BackupArgs {
                safety_override:
                    OverrideArgs {
                        take_over: _,
                        start_over: _,
                        accept_size: _,
                    },
                repository,
                volume: _,
            }) => repository.reach(),
            Self::Backups(BackupsArgs {
                format: _,
                repository,
                volume: _,
            }) => repository.reach(),
            Self::Verify(VerifyArgs {
                repository,
                volume: _,
            }) => repository.reach(),
            Self::Drill(DrillArgs {
                check: _,
                repository,
                volume: _,
            }) => repository.reach(),
            Self::Files(FilesArgs {
                format: _,
                choice: ChoiceArgs { at: _, backup: _ },
                repository,
                volume: _,
                path: _,
            }) => repository.reach(),
            Self::Extract(ExtractArgs {
                choice: ChoiceArgs { at: _, backup: _ },
                repository,
                volume: _,
                path: _,
                target,
            }) => {
                let is_file = target != Path::new("-");
                repository
                    .reach()
                    .naming(is_file.then(|| FileArgument::NewOutput(target.clone())))
            }
            Self::Restore(RestoreArgs {
                choice: ChoiceArgs { at: _, backup: _ },
                from: _,
                to: _,
                all: _,
                only: _,
                ignore_mounts: _,
                repository,
                volume: _,
                snapshot: _,
            }) => repository.reach(),
            Self::Move(MoveArgs {
                node: _,
                volume: _,
                to: _,
            }) => Reach::host_or_cluster(),
            Self::Failover(FailoverArgs {
                node: _,
                volume: _,
                to: _,
            }) => Reach::host_or_cluster(),
            Self::Cancel(CancelArgs {
                scope: Scope { node: _, local: _ },
                volume: _,
            }) => Reach::host_or_cluster(),
        }
    }
}

impl RepositoryArgs {
    fn reach(&self) -> Reach {
        let Self {
            repo: _,
            secret_file,
            scope: Scope { node: _, local: _ },
        } = self;
        Reach::host_or_cluster().reading(secret_file)
    }
}
