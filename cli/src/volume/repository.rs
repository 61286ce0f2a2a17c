//! Where the backups of a volume are, and which one is meant.

use std::path::PathBuf;

use engine::copies::Protected;
use engine::{Engine, ErrorKind, Volume};
use jiff::Timestamp;
use model::OperationKind;
use spec::backup::{Destination, Keep, Keys, Location, Wanted};

use super::cluster;
use crate::backups::ChoiceArgs;
use crate::caller::FILES;
use crate::context::Context;
use crate::failure::{Failure, warn};
use crate::remote::Client;

/// Names backups without a compose file.
#[derive(Debug, clap::Args)]
pub(super) struct RepositoryArgs {
    /// Use backups in this place instead of `x-backup`, for a volume of this host: /DIRECTORY or
    /// s3:https://HOST/BUCKET
    #[arg(
        long,
        value_name = "LOCATION",
        requires = "secret_file",
        conflicts_with = "node"
    )]
    repo: Option<String>,
    /// Read RESTIC_PASSWORD, and for S3 AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, from this file
    #[arg(long, value_name = "FILE", requires = "repo")]
    secret_file: Option<PathBuf>,
    #[command(flatten)]
    pub(super) scope: cluster::Scope,
}

impl RepositoryArgs {
    /// The managers, if they are in charge of the backups of this volume.
    pub(super) fn managers(
        &self,
        name: &str,
        context: &Context,
    ) -> Result<Option<Client>, Failure> {
        if let Some(path) = self
            .secret_file
            .as_ref()
            .filter(|_| crate::caller::is_recording())
        {
            FILES.read_to_string(path).map_err(sys::error::at(path))?;
        }
        context.forward_if_remote()?;
        match self.repo {
            Some(_) => Ok(None),
            None => self.scope.managers(name, context),
        }
    }

    /// Whether `--repo` was given.
    pub(super) fn is_given(&self) -> bool {
        self.repo.is_some()
    }

    /// The destination that was given.
    fn given(&self) -> Result<Option<Destination>, Failure> {
        let Some((to, path)) = self.repo.clone().zip(self.secret_file.as_ref()) else {
            return Ok(None);
        };
        let secret = FILES.read_to_string(path).map_err(sys::error::at(path))?;
        Location::parse(&to)
            .and_then(|location| Keys::parse(&secret, &location))
            .map_err(Failure::new)?;
        Ok(Some(Destination {
            to,
            secret,
            keep: Keep::default(),
        }))
    }

    /// Returns a volume of this host with its backups. With `--repo`, it need not exist.
    pub(super) fn one(&self, engine: &Engine, name: &str) -> Result<Protected, Failure> {
        let given = self.given()?;
        let volume = match given {
            Some(_) => existing_or_new(engine, name)?,
            None => engine.volume(name)?,
        };
        engine.protected(volume, given)?.ok_or_else(|| Failure::new(format!(
            "this host has no backups of volume {name}; add `x-backup` to it in the compose file, or use --repo; for a stack, run this on a manager"
        )))
    }

    /// Returns the same, and then the other volumes of its containers that have backups.
    pub(super) fn group(&self, engine: &Engine, name: &str) -> Result<Vec<Protected>, Failure> {
        let mut group = vec![self.one(engine, name)?];
        let others = match engine.volume_group(name) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            found => found?.split_off(1),
        };
        // Nobody could find the backups of a volume with a random name again.
        for other in others.into_iter().filter(|other| !other.is_anonymous()) {
            group.extend(engine.protected(other, self.given()?)?);
        }
        Ok(group)
    }

    /// Opens a backup in this process, whether the volume is this host's or the cluster's.
    pub(super) fn browse(
        &self,
        name: &str,
        choice: &ChoiceArgs,
        context: &Context,
    ) -> Result<backup::Browser, Failure> {
        let (destination, owner_id) = if let Some(client) = self.managers(name, context)? {
            let node = self.scope.node.as_ref();
            let request = cluster::request(OperationKind::ListBackups, name, node);
            let access = client.call(request, |channel, request| async move {
                api::control(channel).get_backup_access(request).await
            })?;
            (access.policy.destination(&access.secret), access.owner_id)
        } else {
            let protected = self.one(&context.engine()?, name)?;
            (protected.destination, protected.owner_id)
        };
        let name = spec::mount::volume_name(name).map_err(Failure::new)?;
        let wanted = choice.wanted().unwrap_or(Wanted::Latest);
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
    match engine.volume(name) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Volume::new(
            name.to_owned(),
            Timestamp::now(),
            Default::default(),
        )),
        found => found,
    }
}
