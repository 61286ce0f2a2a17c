//! The cluster as a whole: one file per verb. `swarm` is another name for it.

mod backup;
mod backups;
mod ca;
mod init;
mod join;
mod join_token;
mod leave;
pub(crate) mod messages;
mod recovery;
mod repository;
mod restore;
pub(crate) mod settings;
pub(crate) mod single;
mod status;
mod unlock;
mod unlock_key;
mod update;
mod upgrade;

use clap::Subcommand;

use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) use init::{AddressArgs, create_cluster};
pub(crate) use join::join_cluster;

/// Manage the cluster
#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    Init(Box<init::Args>),
    Join(join::Args),
    Leave(leave::Args),
    JoinToken(join_token::Args),
    Status(status::Args),
    Update(update::Args),
    Upgrade(upgrade::Args),
    Ca(ca::Args),
    Unlock(unlock::Args),
    UnlockKey(unlock_key::Args),
    Backup(backup::Args),
    Backups(backups::Args),
    Restore(Box<restore::Args>),
}

pub(crate) fn perform(command: ClusterCommand, invocation: &Invocation) -> Outcome {
    match command {
        ClusterCommand::Init(args) => init::init(*args, invocation),
        ClusterCommand::Join(args) => join::join(args, invocation),
        ClusterCommand::Leave(args) => leave::leave(&args, invocation),
        ClusterCommand::JoinToken(args) => join_token::join_token(&args, invocation),
        ClusterCommand::Status(args) => status::status(&args, invocation),
        ClusterCommand::Update(args) => update::update(&args, invocation),
        ClusterCommand::Upgrade(args) => upgrade::upgrade(&args, invocation),
        ClusterCommand::Ca(args) => ca::ca(&args, invocation),
        ClusterCommand::Unlock(args) => unlock::unlock(&args, invocation),
        ClusterCommand::UnlockKey(args) => unlock_key::unlock_key(&args, invocation),
        ClusterCommand::Backup(args) => backup::backup(&args, invocation),
        ClusterCommand::Backups(args) => backups::list(&args, invocation),
        ClusterCommand::Restore(args) => restore::restore(&args, invocation),
    }
}
