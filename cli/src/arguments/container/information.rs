//! The arguments of the verbs that show containers.

use crate::arguments::everyday::ApplicationArgs;

/// List the containers of this host, or with -p those of an application
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example: minictl ps -a --filter status=exited --format '{{.Names}}: {{.Status}}'"
)]
pub(crate) struct PsArgs {
    #[command(flatten)]
    pub(crate) application: ApplicationArgs,
    /// Show all containers (default: only running ones)
    #[arg(short, long)]
    pub(crate) all: bool,
    /// Print only IDs
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Show the size of the files that each container has written, and with its image
    #[arg(short, long)]
    pub(crate) size: bool,
    /// Don't truncate the output
    #[arg(long)]
    pub(crate) no_trunc: bool,
    /// Show the newest container, running or not
    #[arg(short, long)]
    pub(crate) latest: bool,
    /// Show the newest containers, running or not
    #[arg(short = 'n', long, value_name = "NUMBER")]
    pub(crate) last: Option<usize>,
    /// Format the output: table, json, or a template such as '{{.ID}} {{.Names}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// Show only containers that match: name, id, status, exited, health, label, ancestor, network,
    /// volume, before, since, expose, publish or is-task
    #[arg(short, long = "filter", value_name = "FILTER")]
    pub(crate) filters: Vec<String>,
}

/// Show the logs of a service, an application or a container
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl logs -f --tail 20 web
  minictl logs shop/web
  minictl logs -p shop")]
pub(crate) struct LogsArgs {
    #[command(flatten)]
    pub(crate) application: ApplicationArgs,
    #[command(flatten)]
    pub(crate) log: LogArgs,
    /// A service, or the name or ID of a container (default with -p: all services)
    #[arg(required_unless_present = "project_name")]
    pub(crate) container: Option<String>,
}

/// The options of `logs` and `compose logs`.
#[derive(Debug, clap::Args)]
pub(crate) struct LogArgs {
    /// Follow the output until the container exits
    #[arg(short, long)]
    pub(crate) follow: bool,
    /// Show only this many lines from the end
    #[arg(
        short = 'n',
        long,
        value_name = "LINES",
        default_value = "all",
        allow_hyphen_values = true
    )]
    pub(crate) tail: String,
    /// Show logs since a time (2026-01-02T15:04:05Z) or an age (10m)
    #[arg(long, value_name = "TIME")]
    pub(crate) since: Option<String>,
    /// Show logs before a time (2026-01-02T15:04:05Z) or an age (10m)
    #[arg(long, value_name = "TIME")]
    pub(crate) until: Option<String>,
    /// Show timestamps
    #[arg(short, long)]
    pub(crate) timestamps: bool,
}

/// Show details of containers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl container inspect -f '{{.State.ExitCode}}' web")]
pub(crate) struct InspectArgs {
    /// Format the output: json, or a template such as '{{.State.Status}}'
    #[arg(short, long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// Add the size of the files: SizeRw of the writable layer, SizeRootFs with the image
    #[arg(short, long)]
    pub(crate) size: bool,
    /// Names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub(crate) containers: Vec<String>,
}

/// Show the resource usage of containers, live or for the last 30 days
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl stats --no-stream web db
  minictl stats --since 12h
  minictl stats --since 14h --until 6h shop

Without --since, it shows the containers of this host. For the tasks on all nodes of a cluster, use 'minictl service stats' or 'minictl node stats'.
With --since, it has a row for each service on each node, the highest peak of memory first. CPU is in percent of one processor.")]
pub(crate) struct StatsArgs {
    #[command(flatten)]
    pub(crate) application: ApplicationArgs,
    #[command(flatten)]
    pub(crate) options: StatsOptions,
    /// Sum up the history since a time (2026-01-02T15:04:05Z) or an age (12h, 7d)
    #[arg(long, value_name = "TIME", conflicts_with_all = ["all", "no_trunc"])]
    pub(crate) since: Option<String>,
    /// End the history at this time or age
    #[arg(long, value_name = "TIME", requires = "since")]
    pub(crate) until: Option<String>,
    /// Names or IDs (default: all running containers); with --since, names of services, projects,
    /// stacks, nodes or single containers
    #[arg(value_name = "CONTAINER")]
    pub(crate) containers: Vec<String>,
}

/// The options of `stats` and `compose stats`.
#[derive(Debug, clap::Args)]
pub(crate) struct StatsOptions {
    /// Show all containers (default: only running ones)
    #[arg(short, long)]
    pub(crate) all: bool,
    /// Print the current numbers once
    #[arg(long)]
    pub(crate) no_stream: bool,
    /// Don't truncate IDs
    #[arg(long)]
    pub(crate) no_trunc: bool,
    /// Format the output: table, json, or a template such as '{{.Name}} {{.CPUPerc}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
}

/// Show the processes of a container
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl top web")]
pub(crate) struct TopArgs {
    #[command(flatten)]
    pub(crate) application: ApplicationArgs,
    /// Name or ID
    pub(crate) container: String,
}

/// List the published ports of a container
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl port web 80")]
pub(crate) struct PortArgs {
    /// Name or ID
    pub(crate) container: String,
    /// Show only this port: PORT[/udp]
    pub(crate) port: Option<String>,
}

/// List the files that a container has added (A), changed (C) or deleted (D)
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl diff web")]
pub(crate) struct DiffArgs {
    /// Name or ID
    pub(crate) container: String,
}
