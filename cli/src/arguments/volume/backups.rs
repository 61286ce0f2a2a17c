//! The arguments of the verbs for the backups of volumes.

use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;

use crate::arguments::volume::local::Scope;
use crate::backups::{ChoiceArgs, OverrideArgs};

/// Names backups without a compose file.
#[derive(Debug, clap::Args)]
pub(crate) struct RepositoryArgs {
    /// Use backups in this place instead of `x-backup`, for a volume of this host: /DIRECTORY or
    /// s3:https://HOST/BUCKET
    #[arg(
        long,
        value_name = "LOCATION",
        requires = "secret_file",
        conflicts_with = "node"
    )]
    pub(crate) repo: Option<String>,
    /// Read RESTIC_PASSWORD, and for S3 AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, from this file
    #[arg(long, value_name = "FILE", requires = "repo")]
    pub(crate) secret_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) scope: Scope,
}

/// Back up a volume now, while its containers run
///
/// The backup goes where `x-backup` of the compose file says. It is encrypted, only what is new is
/// uploaded, and that is read back. The other volumes of the same containers are backed up at the
/// same instant.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl volume backup shop_pgdata
  minictl volume backup --repo /mnt/backups --secret-file backup.env data")]
pub(crate) struct BackupArgs {
    #[command(flatten)]
    pub(crate) safety_override: OverrideArgs,
    #[command(flatten)]
    pub(crate) repository: RepositoryArgs,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    pub(crate) volume: String,
}

/// List the backups of a volume, oldest first
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume backups shop_pgdata")]
pub(crate) struct BackupsArgs {
    /// Format the output: table, json, or a template such as '{{.Time}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    #[command(flatten)]
    pub(crate) repository: RepositoryArgs,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    pub(crate) volume: String,
}

/// Read all backups of a volume back, to find damage
///
/// Without this command, each backup is read back when it is made, and a part of the older data
/// every day. The next backup repairs the damage that is found.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume verify shop_pgdata")]
pub(crate) struct VerifyArgs {
    #[command(flatten)]
    pub(crate) repository: RepositoryArgs,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    pub(crate) volume: String,
}

/// Test the last backup of a volume by starting its service's image on it
///
/// The backup is restored into a scratch volume. A copy of the service's container starts on that,
/// without a network. It must become healthy, and pass the `check` of `drill` in `x-backup`. Then
/// everything is removed. The volume and its containers are not touched.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl volume drill shop_pgdata
  minictl volume drill --check 'test -s /data/dump.rdb' shop_cache")]
pub(crate) struct DrillArgs {
    /// Run this shell command in the container, in place of the `check` of the compose file
    #[arg(long, value_name = "COMMAND", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) check: Option<String>,
    #[command(flatten)]
    pub(crate) repository: RepositoryArgs,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    pub(crate) volume: String,
}

/// List the files in a backup of a volume; by default in the latest one
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume files --at 36h shop_uploads /invoices")]
pub(crate) struct FilesArgs {
    /// Format the output: table, json, or a template such as '{{.Path}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    #[command(flatten)]
    pub(crate) choice: ChoiceArgs,
    #[command(flatten)]
    pub(crate) repository: RepositoryArgs,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    pub(crate) volume: String,
    /// File or folder, relative to the top of the volume
    #[arg(value_name = "PATH", default_value = "/")]
    pub(crate) path: PathBuf,
}

/// Copy a file or a folder out of a backup of a volume; by default out of the latest one
///
/// The volume is not touched. On standard output, a folder is written as a tar archive.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl volume extract --at 36h shop_uploads /invoices/17.pdf 17.pdf
  minictl volume extract shop_uploads /invoices - > invoices.tar")]
pub(crate) struct ExtractArgs {
    #[command(flatten)]
    pub(crate) choice: ChoiceArgs,
    #[command(flatten)]
    pub(crate) repository: RepositoryArgs,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    pub(crate) volume: String,
    /// File or folder, relative to the top of the volume
    #[arg(value_name = "PATH")]
    pub(crate) path: PathBuf,
    /// Path to create, or - for standard output
    #[arg(value_name = "TARGET")]
    pub(crate) target: PathBuf,
}

/// Restore a volume from a snapshot, a backup or another volume
///
/// The files that the volume has now are kept as a snapshot. In a cluster, its tasks are stopped
/// once the restored files are ready, and started again. On one host, stop its containers first.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl volume restore shop_pgdata before-upgrade
  minictl volume restore --at latest shop_pgdata
  minictl volume restore --backup 3f2a9c1e --to node2 shop_pgdata
  minictl volume restore --from shop_pgdata --at latest staging_pgdata")]
pub(crate) struct RestoreArgs {
    #[command(flatten)]
    pub(crate) choice: ChoiceArgs,
    /// Use the backup or snapshot of this other volume, or without one its files as they are now
    #[arg(long, value_name = "VOLUME", conflicts_with = "all", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) from: Option<String>,
    /// Restore it on this node, and run its tasks there
    #[arg(long, value_name = "NODE", conflicts_with_all = ["repo", "local"], value_parser = NonEmptyStringValueParser::new())]
    pub(crate) to: Option<String>,
    /// Also restore the volumes that were copied together with it
    #[arg(long)]
    pub(crate) all: bool,
    /// Don't restore those
    #[arg(long, conflicts_with = "all")]
    pub(crate) only: bool,
    /// Put all files of a backup into this volume, and leave the anonymous volumes below it as they
    /// are
    #[arg(long)]
    pub(crate) ignore_mounts: bool,
    #[command(flatten)]
    pub(crate) repository: RepositoryArgs,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    pub(crate) volume: String,
    /// Name of the snapshot
    #[arg(value_name = "SNAPSHOT", required_unless_present_any = ["at", "backup", "from"], conflicts_with_all = ["at", "backup", "repo"], value_parser = NonEmptyStringValueParser::new())]
    pub(crate) snapshot: Option<String>,
}
