//! Volumes: one file per verb.

mod backup;
mod backups;
mod cancel;
mod cluster;
pub(crate) mod create;
mod drill;
mod extract;
mod failover;
mod files;
pub(crate) mod inspect;
pub(crate) mod ls;
pub(crate) mod prune;
mod relocate;
mod repository;
mod restore;
pub(crate) mod rm;
mod rm_snapshot;
mod snapshot;
mod snapshots;
mod verify;

use crate::arguments::volume::VolumeCommand;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn perform(command: VolumeCommand, invocation: &Invocation) -> Outcome {
    match command {
        VolumeCommand::Ls(args) => ls::list(args, invocation),
        VolumeCommand::Create(args) => create::create(args, invocation),
        VolumeCommand::Rm(args) => rm::remove(args, invocation),
        VolumeCommand::Inspect(args) => inspect::inspect(args, invocation),
        VolumeCommand::Prune(args) => prune::prune(args, invocation),
        VolumeCommand::Snapshot(args) => snapshot::snapshot(args, invocation),
        VolumeCommand::Snapshots(args) => snapshots::list(&args, invocation),
        VolumeCommand::RmSnapshot(args) => rm_snapshot::remove(&args, invocation),
        VolumeCommand::Backup(args) => backup::back_up(&args, invocation),
        VolumeCommand::Backups(args) => backups::list(&args, invocation),
        VolumeCommand::Verify(args) => verify::verify(&args, invocation),
        VolumeCommand::Drill(args) => drill::drill(args, invocation),
        VolumeCommand::Files(args) => files::list(&args, invocation),
        VolumeCommand::Extract(args) => extract::extract(&args, invocation),
        VolumeCommand::Restore(args) => restore::restore(&args, invocation),
        VolumeCommand::Move(args) => relocate::relocate(args, invocation),
        VolumeCommand::Failover(args) => failover::fail_over(args, invocation),
        VolumeCommand::Cancel(args) => cancel::cancel(&args, invocation),
    }
}
