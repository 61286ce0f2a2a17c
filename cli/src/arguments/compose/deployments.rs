//! The arguments of the verbs of `compose` that are about whole deployments.

use std::path::PathBuf;

use spec::duration::Span;

use super::project::ProjectArgs;

/// Show what 'up' would change
#[derive(Debug, clap::Args)]
pub(crate) struct PlanArgs {
    /// Also remove services that are no longer in the files
    #[arg(long)]
    pub(crate) remove_orphans: bool,
}

/// Show what 'up' would change
#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(after_help = "\
Example: minictl plan

Exit codes: 0 no changes, 2 changes.")]
pub(crate) struct TopLevelPlan {
    #[command(flatten)]
    pub(crate) args: PlanArgs,
    #[command(flatten, next_help_heading = "Project options")]
    pub(crate) project: ProjectArgs,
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

A change is deployed at once: with the followed branch, or else with the compose files here, as by `up -d`.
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
    /// Accept the variables that deploy keys have set, for a deployment that needs new rights
    #[arg(long, conflicts_with_all = ["variables", "from", "unset", "no_deploy"])]
    pub(crate) accept: bool,
}

/// Set, list or remove the variables that the server holds for an application
#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(after_help = ENV_HELP)]
pub(crate) struct TopLevelEnv {
    #[command(flatten)]
    pub(crate) args: EnvArgs,
    #[command(flatten, next_help_heading = "Project options")]
    pub(crate) project: ProjectArgs,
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
