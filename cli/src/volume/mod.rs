//! Volumes: one file per verb.

mod backup;
mod backups;
mod cancel;
mod cluster;
pub(crate) mod create;
mod drill;
mod extract;
mod files;
pub(crate) mod inspect;
pub(crate) mod ls;
mod promote;
pub(crate) mod prune;
mod relocate;
mod repository;
mod restore;
pub(crate) mod rm;
mod rm_snapshot;
mod snapshot;
mod snapshots;
mod verify;

use clap::Subcommand;

use crate::context::Context;
use crate::failure::Outcome;

/// Manage volumes
#[derive(Debug, Subcommand)]
pub(crate) enum VolumeCommand {
    #[command(visible_alias = "list")]
    Ls(ls::Args),
    Create(create::Args),
    #[command(visible_alias = "remove")]
    Rm(rm::Args),
    Inspect(inspect::Args),
    Prune(prune::Args),
    Snapshot(snapshot::Args),
    Snapshots(snapshots::Args),
    RmSnapshot(rm_snapshot::Args),
    Backup(backup::Args),
    Backups(backups::Args),
    Verify(verify::Args),
    Drill(drill::Args),
    Files(files::Args),
    Extract(extract::Args),
    Restore(restore::Args),
    Move(relocate::Args),
    Promote(promote::Args),
    Cancel(cancel::Args),
}

pub(crate) fn perform(command: VolumeCommand, context: &Context) -> Outcome {
    match command {
        VolumeCommand::Ls(args) => ls::list(args, context),
        VolumeCommand::Create(args) => create::create(args, context),
        VolumeCommand::Rm(args) => rm::remove(args, context),
        VolumeCommand::Inspect(args) => inspect::inspect(args, context),
        VolumeCommand::Prune(args) => prune::prune(args, context),
        VolumeCommand::Snapshot(args) => snapshot::snapshot(args, context),
        VolumeCommand::Snapshots(args) => snapshots::list(&args, context),
        VolumeCommand::RmSnapshot(args) => rm_snapshot::remove(&args, context),
        VolumeCommand::Backup(args) => backup::back_up(&args, context),
        VolumeCommand::Backups(args) => backups::list(&args, context),
        VolumeCommand::Verify(args) => verify::verify(&args, context),
        VolumeCommand::Drill(args) => drill::drill(args, context),
        VolumeCommand::Files(args) => files::list(&args, context),
        VolumeCommand::Extract(args) => extract::extract(&args, context),
        VolumeCommand::Restore(args) => restore::restore(&args, context),
        VolumeCommand::Move(args) => relocate::relocate(args, context),
        VolumeCommand::Promote(args) => promote::promote(args, context),
        VolumeCommand::Cancel(args) => cancel::cancel(&args, context),
    }
}
