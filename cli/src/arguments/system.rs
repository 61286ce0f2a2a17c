//! The arguments of `minictl system`.

use std::path::PathBuf;

use clap::Subcommand;
use provision::Server;
use remote::Hangup;

use crate::arguments::reach::Reach;
use crate::arguments::standalone::EventsArgs;

/// Show disk usage
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl system df")]
pub(crate) struct DfArgs {
    /// Format the output: table, json, or a template such as '{{.Type}} {{.Size}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// Show each image, container and volume, and what every byte of the image store is kept for
    #[arg(short, long, conflicts_with = "format")]
    pub(crate) verbose: bool,
}

/// List a cluster's periodic jobs with their last results: backups, verification, alerts, clean-up
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl system jobs")]
pub(crate) struct JobsArgs {
    /// Format the output: table, json, or a template such as '{{.Result}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
}

/// Install or upgrade mini on a server that is in no cluster, over ssh
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example: minictl system install ssh://root@prod --package mini_0.2.0_amd64.deb"
)]
pub(crate) struct InstallArgs {
    /// Install this Debian package of mini (or the right one in this folder)
    #[arg(long, value_name = "PATH")]
    pub(crate) package: PathBuf,
    /// Server: USER@HOST[:PORT], as root or with sudo
    #[arg(value_name = "URL")]
    pub(crate) server: Server,
}

/// Manage this installation
#[derive(Debug, Subcommand)]
pub(crate) enum SystemCommand {
    Df(DfArgs),
    #[command(hide = true)]
    DialStdio(DialStdioArgs),
    // Only `minictl doctor` leads here.
    #[command(skip)]
    Doctor(DoctorArgs),
    Events(EventsArgs),
    Info(InfoArgs),
    Install(InstallArgs),
    Jobs(JobsArgs),
    Prune(PruneArgs),
    StartContainers(StartContainersArgs),
    StopContainers(StopContainersArgs),
}

/// Connect standard input and output to the socket of Docker's API
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl system dial-stdio")]
pub(crate) struct DialStdioArgs {}

/// Check this host and, on a manager, the cluster for problems, and suggest fixes
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl doctor
  minictl doctor --format json

Exit codes: 0 no problems found, 1 problems found.")]
pub(crate) struct DoctorArgs {
    /// Format the output: json, a list of objects with Subject, Kind, Problem and Command
    #[arg(short, long, value_name = "FORMAT", value_parser = ["json"])]
    pub(crate) format: Option<String>,
}

/// Show information about this host
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl info --format '{{.ContainersRunning}}'")]
pub(crate) struct InfoArgs {
    /// Format the output: json, or a template such as '{{.Containers}}'
    #[arg(short, long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
}

/// Remove unused data
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl system prune -f --volumes")]
pub(crate) struct PruneArgs {
    /// Remove all unused images, not only those without a name
    #[arg(short, long)]
    pub(crate) all: bool,
    /// Remove anonymous volumes that no container uses
    #[arg(long)]
    pub(crate) volumes: bool,
    /// Remove only objects that match: until=TIME|AGE (created before), label=KEY[=VALUE] or
    /// label!=KEY[=VALUE]
    #[arg(long = "filter", value_name = "FILTER")]
    pub(crate) filters: Vec<String>,
    /// Don't ask for confirmation
    #[arg(short, long)]
    pub(crate) force: bool,
}

/// Start the containers whose restart policy asks for it after a boot
#[derive(Debug, clap::Args)]
#[command(after_help = "\
mini-containers.service runs this command at boot. Without systemd, let your init system run it.

Example: minictl --context default system start-containers")]
pub(crate) struct StartContainersArgs {}

/// Stop all containers for a shutdown; those with a restart policy start again at the next boot
#[derive(Debug, clap::Args)]
#[command(after_help = "\
mini-containers.service runs this command at shutdown. On a node, tasks without data first start elsewhere, and replicas get the last changes of its volumes. The node gets no tasks until 'system start-containers' or the next start of minid.

Example: minictl --context default system stop-containers")]
pub(crate) struct StopContainersArgs {}

/// Show version information
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl version --format '{{.Kernel}}'")]
pub(crate) struct VersionArgs {
    /// Format the output: json, or a template such as '{{.Version}}'
    #[arg(short, long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
}

impl SystemCommand {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        match self {
            Self::Df(DfArgs {
                format: _,
                verbose: _,
            }) => Reach::host(),
            Self::DialStdio(DialStdioArgs {}) => Reach::host_where_typed(),
            Self::Doctor(DoctorArgs { format: _ }) => Reach::host_or_cluster(),
            Self::Events(EventsArgs {
                since: _,
                until: _,
                filters: _,
                format: _,
            }) => Reach::host_or_cluster().on_hangup(Hangup::Kill),
            Self::Info(InfoArgs { format: _ }) => Reach::host(),
            Self::Install(_) => Reach::this_machine(),
            Self::Jobs(JobsArgs { format: _ }) => Reach::host_or_cluster(),
            Self::Prune(PruneArgs {
                all: _,
                volumes: _,
                filters: _,
                force: _,
            }) => Reach::host(),
            Self::StartContainers(StartContainersArgs {}) => Reach::host(),
            Self::StopContainers(StopContainersArgs {}) => Reach::host(),
        }
    }
}

impl VersionArgs {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        let Self { format: _ } = self;
        Reach::host()
    }
}
