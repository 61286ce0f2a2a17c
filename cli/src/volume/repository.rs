//! Where the backups of a volume of this host are.

use std::path::PathBuf;

use engine::Engine;
use spec::backup::{Destination, Keep, Keys, Location};

use crate::caller::FILES;
use crate::context::Context;
use crate::failure::Failure;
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
    pub(super) scope: super::cluster::Scope,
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

    /// The destination that was given, or that of the volume's schedule.
    pub(super) fn find(&self, engine: &Engine, name: &str) -> Result<Option<Destination>, Failure> {
        let Some((to, path)) = self.repo.clone().zip(self.secret_file.as_ref()) else {
            return Ok(engine
                .scheduled_backups(&engine.volume(name)?)?
                .map(|it| it.schedule.destination));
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

    pub(super) fn require(&self, engine: &Engine, name: &str) -> Result<Destination, Failure> {
        self.find(engine, name)?.ok_or_else(|| Failure::new(format!(
            "this host has no backups of volume {name}; add `x-backup` to it in the compose file, or use --repo; for a stack, run this on a manager"
        )))
    }

    /// Those of some volumes that have a destination. The first one must.
    pub(super) fn of_group(
        &self,
        engine: &Engine,
        group: Vec<engine::Volume>,
    ) -> Result<Vec<(engine::Volume, Destination)>, Failure> {
        let mut found = Vec::new();
        for volume in group {
            let destination = match found.is_empty() {
                true => Some(self.require(engine, &volume.name)?),
                false => self.find(engine, &volume.name)?,
            };
            found.extend(destination.map(|destination| (volume, destination)));
        }
        Ok(found)
    }
}
