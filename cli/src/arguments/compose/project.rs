//! The arguments of `compose` that several of its verbs share.

use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{ColorChoice, ValueEnum};

/// Options that say which project is meant.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct ProjectArgs {
    /// Read this compose file, or - for standard input; several files are merged (default:
    /// compose.yaml)
    #[arg(short, long = "file", value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Set the name of the project (default: the name in the files, or that of the directory)
    #[arg(short, long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) project_name: Option<String>,
    /// Enable the services of this profile; '*' for all
    #[arg(long = "profile", value_name = "PROFILE")]
    pub(crate) profiles: Vec<String>,
    /// Read variables for the compose files from this file of NAME=VALUE lines; later files
    /// override earlier ones (default: .env)
    #[arg(long = "env-file", value_name = "FILE")]
    pub(crate) env_files: Vec<PathBuf>,
    /// Resolve paths in the files from this directory (default: that of the first file)
    #[arg(long, alias = "workdir", value_name = "DIR")]
    pub(crate) project_directory: Option<PathBuf>,
    /// Include networks and volumes that no service uses
    #[arg(long)]
    pub(crate) all_resources: bool,
    /// Name containers as Compose 1 did: shop_web_1
    #[arg(long)]
    pub(crate) compatibility: bool,
    /// Act on a project of this host, even on a server, where a new application would be a stack
    #[arg(long, global = true)]
    pub(crate) local: bool,
    /// Only show what would be done, or fail if that is not known
    #[arg(long, global = true)]
    pub(crate) dry_run: bool,
}

/// Makes the help of a command for a container ask for a service.
pub(crate) fn for_service(argument: clap::Arg) -> clap::Arg {
    if argument.get_id() == "container" {
        argument.value_name("SERVICE").help("Service")
    } else {
        argument
    }
}

/// How long containers get to stop.
#[derive(Debug, clap::Args)]
pub(crate) struct Timeout {
    /// Wait this many seconds before killing a container (default: its stop_grace_period, or 10)
    #[arg(
        short = 't',
        long = "timeout",
        value_name = "SECONDS",
        allow_negative_numbers = true
    )]
    pub(crate) seconds: Option<i64>,
}

#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub(crate) struct Settings {
    /// Set how progress is shown
    #[arg(long, value_name = "MODE", value_enum, default_value_t)]
    pub(crate) progress: Progress,
    /// Set when to use colours and live lines
    #[arg(long, value_name = "WHEN", value_enum, default_value_t)]
    pub(crate) ansi: ColorChoice,
    /// The same as --ansi never
    #[arg(long, hide = true)]
    pub(crate) no_ansi: bool,
    /// Ignored: there is no more to show
    #[arg(long = "verbose", hide = true)]
    pub(crate) _verbose: bool,
    /// Pull this many images at once; -1 for all (default: 4)
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    pub(crate) parallel: Option<isize>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Progress {
    #[default]
    Auto,
    Tty,
    Plain,
    #[value(alias = "rawjson")]
    Json,
    #[value(alias = "none")]
    Quiet,
}

/// Options that say how lines look.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub(crate) struct Style {
    /// Don't colour the names of containers
    #[arg(long)]
    pub(crate) no_color: bool,
    /// Don't print the names of containers
    #[arg(long)]
    pub(crate) no_log_prefix: bool,
    /// Whether the standard error of containers goes to ours.
    #[arg(skip)]
    pub(crate) separate_stderr: bool,
}

/// Options that say when images are pulled and built.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct ImageArgs {
    /// Build images even if they exist
    #[arg(long)]
    pub(crate) build: bool,
    /// Don't build images, even if they are missing
    #[arg(long, conflicts_with = "build")]
    pub(crate) no_build: bool,
    /// Set when images are pulled; policy is the pull_policy of each service, or missing
    #[arg(long, value_name = "WHEN", default_value = "policy")]
    #[arg(value_parser = ["policy", "always", "missing", "if_not_present", "never", "build"])]
    pub(crate) pull: String,
    /// Don't show the progress of pulls
    #[arg(long)]
    pub(crate) quiet_pull: bool,
    /// Don't show the progress of builds
    #[arg(long)]
    pub(crate) quiet_build: bool,
}
