//! Where a cluster keeps its own backups.

use std::path::PathBuf;

use model::volume::{BackupPolicy, Retention};
use model::{ClusterBackups, SecretSpec};
use safeguards::backup::{BackupSubject, Keys, Location};

use crate::failure::Failure;

/// Names a destination and the secret that opens it.
#[derive(Debug, clap::Args)]
pub(super) struct RepositoryArgs {
    /// Use the backups in this place: s3:https://HOST/BUCKET, or a /DIRECTORY of the managers
    #[arg(long, value_name = "LOCATION", requires = "secret_file")]
    repo: Option<String>,
    /// Read RESTIC_PASSWORD, and for S3 AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, from this file
    #[arg(long, value_name = "FILE", requires = "repo")]
    secret_file: Option<PathBuf>,
}

impl RepositoryArgs {
    /// Returns the destination that was given, without a schedule.
    pub(super) fn given(&self) -> Result<Option<ClusterBackups>, Failure> {
        let Some((to, path)) = self.repo.clone().zip(self.secret_file.as_ref()) else {
            return Ok(None);
        };
        let own_name = format!("/{}", BackupSubject::Cluster.repository_name());
        if let Some(parent) = to.trim_end_matches('/').strip_suffix(&own_name) {
            return Err(
                format!("--repo names the place that has the repositories; use {parent}").into(),
            );
        }
        let secret = std::fs::read_to_string(path)
            .map_err(|error| Failure::new(format!("read {}: {error}", path.display())))?;
        Location::parse(&to)
            .and_then(|location| Keys::parse(&secret, &location))
            .map_err(Failure::new)?;
        Ok(Some(ClusterBackups {
            policy: BackupPolicy {
                to,
                ..BackupPolicy::default()
            },
            secret: SecretSpec {
                data: secret.into(),
                ..SecretSpec::default()
            },
            ..ClusterBackups::default()
        }))
    }
}

/// Reads `daily=7,weekly=4`.
pub(super) fn retention(text: &str) -> Result<Retention, Failure> {
    let mut keep = Retention::default();
    for part in text.split(',') {
        let (key, count) = part.split_once('=').unwrap_or((part, ""));
        let field = match key {
            "last" => &mut keep.last,
            "hourly" => &mut keep.hourly,
            "daily" => &mut keep.daily,
            "weekly" => &mut keep.weekly,
            "monthly" => &mut keep.monthly,
            "yearly" => &mut keep.yearly,
            _ => {
                return Err(Failure::new(format!(
                    "`{key}` is not last, hourly, daily, weekly, monthly or yearly"
                )));
            }
        };
        *field = count
            .parse()
            .map_err(|_| format!("`{key}` needs a number, such as {key}=7"))?;
    }
    Ok(keep)
}
