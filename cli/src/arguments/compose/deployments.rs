//! The arguments of the verbs of `compose` that are about whole deployments.

use std::path::PathBuf;

use spec::duration::Span;

/// Show what 'up' would change
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: minictl compose plan

Exit codes: 0 no changes, 2 changes.")]
pub(crate) struct PlanArgs {
    /// Also remove services that are no longer in the files
    #[arg(long)]
    pub(crate) remove_orphans: bool,
}

/// List the deployments of a stack
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: minictl compose history

The star marks the deployment that runs. 'minictl compose rollback --to NUMBER' returns to a deployment.")]
pub(crate) struct HistoryArgs {
    /// Format the output: table, json, or a template such as '{{.Deployment}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
}

/// Return a stack to an earlier deployment, with its images and settings
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl compose rollback
  minictl compose rollback --to 3
  minictl compose rollback --with-data
  minictl compose rollback --dry-run

Volumes keep their data unless you add --with-data. Jobs that services wait for, such as migrations, don't run again.
A repeated rollback has the same target; to undo one, use --to.")]
pub(crate) struct RollbackArgs {
    /// Return to the deployment with this number (default: the last earlier one that worked)
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) to: Option<u64>,
    #[command(flatten)]
    pub(crate) data: DataArgs,
    /// Wait at most this many seconds for the services to be ready
    #[arg(long, value_name = "SECONDS")]
    pub(crate) wait_timeout: Option<u64>,
}

/// The options with which a rollback returns data.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct DataArgs {
    /// Also return the volumes to their snapshots from before the release
    #[arg(long)]
    pub(crate) with_data: bool,
    /// Return the volumes that have a snapshot, even if other data of the stack has none
    #[arg(long, requires = "with_data")]
    pub(crate) partial: bool,
    /// Don't ask before later writes are given up
    #[arg(short, long)]
    pub(crate) yes: bool,
}

/// Make a stack of a project that runs on a server, with its data and its images
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Without --apply or --undo, it prints a plan and changes nothing. If the stack doesn't become healthy, the project comes back.

Examples:
  minictl compose adopt
  minictl compose adopt --apply")]
pub(crate) struct AdoptArgs {
    /// Carry out the plan, or complete a move that was interrupted
    #[arg(long)]
    pub(crate) apply: bool,
    /// Bring the project back after a move was interrupted
    #[arg(long, conflicts_with = "apply")]
    pub(crate) undo: bool,
    /// Go back if the stack is not ready after this long
    #[arg(long, value_name = "DURATION", default_value = "2m")]
    pub(crate) wait_timeout: Span,
    /// Send your registry credentials (see minictl login) to the nodes
    #[arg(long)]
    pub(crate) with_registry_auth: bool,
}

const ENV_HELP: &str = "\
Examples:
  minictl env -p shop DB_PASSWORD=swordfish LOG=debug
  minictl env -p shop --from production.env
  minictl env -p shop --unset LOG
  minictl env -p shop

The variables count as the last lines of .env, for a followed branch and for `up` from anywhere.
They are stored as secrets are, so the list has only their names.";

/// Set, list or remove the variables that the server holds for an application
#[derive(Debug, clap::Args)]
#[command(after_help = ENV_HELP)]
pub(crate) struct EnvArgs {
    /// Set these variables
    #[arg(value_name = "NAME=VALUE")]
    pub(crate) variables: Vec<String>,
    /// Set the variables of this env file, or of standard input with -
    #[arg(long, value_name = "FILE")]
    pub(crate) from: Vec<PathBuf>,
    /// Remove this variable
    #[arg(long, value_name = "NAME")]
    pub(crate) unset: Vec<String>,
    /// Only store the change, for the next deployment
    #[arg(long)]
    pub(crate) no_deploy: bool,
}

/// Set, list or remove the variables that the server holds for an application
#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(after_help = ENV_HELP)]
pub(crate) struct TopLevelEnv {
    #[command(flatten)]
    pub(crate) args: EnvArgs,
    #[command(flatten, next_help_heading = "Project options")]
    pub(crate) project: super::project::ProjectArgs,
}

impl EnvArgs {
    /// Returns the paths of the files to read.
    pub(crate) fn paths(&self) -> Vec<PathBuf> {
        let files = self.from.iter().map(|file| match file.to_str() {
            Some("-") => PathBuf::from("/dev/stdin"),
            _ => file.clone(),
        });
        files.collect()
    }
}
