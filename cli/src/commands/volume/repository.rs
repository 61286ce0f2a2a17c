//! Where the backups of a volume are, and which one is meant.

use api::v1::VolumeSummary;
use client::Client;
use console::warn;
use engine::copies::BackupTarget;
use engine::{Engine, ErrorKind, Volume};
use jiff::Timestamp;
use model::OperationKind;
use remote::Caller;
use safeguards::backup::{BackupSelector, Destination, Keys, Location, RetentionPolicy};

use super::cluster;
use crate::arguments::volume::backups::RepositoryArgs;
use crate::backups::ChoiceArgs;
use crate::failure::Failure;
use crate::invocation::Invocation;

impl RepositoryArgs {
    /// The managers, if they are in charge of the backups of this volume.
    pub(super) fn managers(
        &self,
        name: &str,
        invocation: &Invocation,
    ) -> Result<Option<Client>, Failure> {
        match self.repo {
            Some(_) => Ok(None),
            None => self.scope.managers(name, invocation),
        }
    }

    /// Refuses to restore files of this host under the name of a volume that a service of the
    /// cluster uses. Its tasks might never see them, and its jobs would not run again.
    pub(super) fn refuse_restore_behind_managers(
        &self,
        name: &str,
        invocation: &Invocation,
    ) -> Result<(), Failure> {
        if self.scope.local || !invocation.is_member() {
            return Ok(());
        }

        let Some(client) = invocation.manager()? else {
            let engine = invocation.engine()?;
            let needed = engine::needed_volumes(&engine.config().data_root)?;
            let is_here = engine
                .volumes()
                .list()?
                .iter()
                .any(|volume| volume.name == name);
            if needed.iter().any(|needed| needed == name) || (self.is_given() && !is_here) {
                return Err(Failure::new(format!(
                    "a service of the cluster may use volume {name}; run this on a manager, or add --local to restore only the files of this host"
                )));
            }
            return Ok(());
        };

        match used_volumes(&client, name)?.first() {
            Some(volume) => Err(Failure::new(format!(
                "{} uses volume {name} of the cluster, which --repo can't restore; set `repo` in its `x-backup` to that place, and run `minictl up -d`{}",
                volume.users.join(", "),
                if volume.awaits_restore {
                    ""
                } else {
                    "; then repeat this without --repo"
                }
            ))),
            None => Ok(()),
        }
    }

    /// Refuses to take a volume of this host for the one that a service uses on another node.
    pub(super) fn refuse_namesake(
        &self,
        name: &str,
        invocation: &Invocation,
    ) -> Result<(), Failure> {
        if self.scope.local || !self.is_given() || !invocation.is_member() {
            return Ok(());
        }
        let Some(client) = invocation.manager()? else {
            return Ok(());
        };

        let own = cluster::own_node(&client, invocation)?;
        let used = used_volumes(&client, name)?;
        match used.first() {
            Some(volume) if used.iter().all(|volume| Some(&volume.node) != own.as_ref()) => {
                Err(Failure::new(format!(
                    "{} uses volume {name} on {}; run this there, or add --local for a volume of this host",
                    volume.users.join(", "),
                    volume.node
                )))
            }
            _ => Ok(()),
        }
    }

    /// Whether `--repo` was given.
    pub(super) fn is_given(&self) -> bool {
        self.repo.is_some()
    }

    /// The destination that was given.
    fn given(&self, caller: &Caller) -> Result<Option<Destination>, Failure> {
        let Some((to, path)) = self.repo.clone().zip(self.secret_file.as_ref()) else {
            return Ok(None);
        };
        let secret = caller
            .files()
            .read_to_string(path)
            .map_err(sys::error::at(path))?;
        Location::parse(&to)
            .and_then(|location| Keys::parse(&secret, &location))
            .map_err(Failure::new)?;
        Ok(Some(Destination {
            to,
            secret,
            keep: RetentionPolicy::default(),
        }))
    }

    /// Returns a volume of this host with its backups in `--repo`. It need not exist.
    pub(super) fn one(
        &self,
        engine: &Engine,
        name: &str,
        caller: &Caller,
    ) -> Result<BackupTarget, Failure> {
        let Some(destination) = self.given(caller)? else {
            return Err(Failure::new(format!(
                "only a stack follows `x-backup`; for the backups of volume {name} of this host, use --repo and --secret-file; for a stack, run this on a manager"
            )));
        };
        Ok(engine
            .backups()
            .by_hand(existing_or_new(engine, name)?, destination)?)
    }

    /// Returns the same, and then the other volumes of its containers.
    pub(super) fn group(
        &self,
        engine: &Engine,
        name: &str,
        caller: &Caller,
    ) -> Result<Vec<BackupTarget>, Failure> {
        let mut group = vec![self.one(engine, name, caller)?];
        let others = match engine.copies().volume_group(name) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            found => found?.split_off(1),
        };
        // Nobody could find the backups of a volume with a random name again.
        for other in others.into_iter().filter(|other| !other.is_anonymous()) {
            group.push(
                engine
                    .backups()
                    .by_hand(other, group[0].destination.clone())?,
            );
        }
        Ok(group)
    }

    /// Opens a backup in this process, whether the volume is this host's or the cluster's.
    pub(super) fn browse(
        &self,
        name: &str,
        choice: &ChoiceArgs,
        invocation: &Invocation,
    ) -> Result<backup::Browser, Failure> {
        let (destination, owner_id) = if let Some(client) = self.managers(name, invocation)? {
            let node = self.scope.node.as_ref();
            let request = cluster::request(OperationKind::ListBackups, name, node);
            let access = client.get_backup_access(request)?;
            (access.policy.destination(&access.secret), access.owner_id)
        } else {
            let protected = self.one(&invocation.engine()?, name, &invocation.caller)?;
            (protected.destination, protected.owner_id)
        };
        let name = spec::mount::volume_name(name).map_err(Failure::new)?;
        let wanted = choice.wanted().unwrap_or(BackupSelector::Latest);
        let browser = backup::Browser::open(&destination, &name, &owner_id, &wanted);
        let browser = browser.map_err(|error| {
            let repository = destination.repository(&name);
            format!("repository {repository}: {}", sys::error::chain(&error))
        })?;
        if browser.backup().is_incomplete {
            warn("damage has destroyed some files of this backup; their names end with .repaired");
        }
        Ok(browser)
    }
}

/// Returns the volume with a name, or one that a restore can create.
pub(super) fn existing_or_new(engine: &Engine, name: &str) -> engine::Result<Volume> {
    match engine.volumes().get(name) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Volume::new(
            name.to_owned(),
            Timestamp::now(),
            Default::default(),
        )),
        found => found,
    }
}

/// Returns the volumes with a name that services of the cluster use.
fn used_volumes(client: &Client, name: &str) -> Result<Vec<VolumeSummary>, Failure> {
    let mut volumes = cluster::list(client)?;
    volumes.retain(|volume| volume.name == name && !volume.users.is_empty());
    Ok(volumes)
}
