//! The arguments of the verbs that show a project.

use std::path::PathBuf;

use crate::arguments::compose::project::Style;
use crate::arguments::container::information::{LogArgs, StatsOptions};

/// List the containers of the project
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose ps -a --format '{{.Service}}: {{.State}}'")]
pub(crate) struct PsArgs {
    /// Also show stopped containers, and those of compose run
    #[arg(short, long)]
    pub(crate) all: bool,
    /// Print only IDs
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Print only the names of services
    #[arg(long = "services", conflicts_with = "quiet")]
    pub(crate) only_services: bool,
    /// Show only containers in this state
    #[arg(long, value_name = "STATE", value_parser = STATES)]
    pub(crate) status: Vec<String>,
    /// Show only containers that match: status=STATE
    #[arg(long = "filter", value_name = "FILTER")]
    pub(crate) filters: Vec<String>,
    /// Show containers of services that are not in the files, or not enabled
    #[arg(long, value_name = "BOOL", default_value = "true", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", action = clap::ArgAction::Set, hide_possible_values = true)]
    pub(crate) orphans: bool,
    /// Don't truncate the output
    #[arg(long)]
    pub(crate) no_trunc: bool,
    /// Format the output: table, json, or a template such as '{{.Name}} {{.Health}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

pub(crate) const STATES: [&str; 7] = [
    "created",
    "running",
    "paused",
    "restarting",
    "exited",
    "removing",
    "dead",
];

/// Show the logs of services, merged in the order of time
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose logs -f --tail 20 web db")]
#[command(mut_arg("follow", |follow| {
    follow.help("Follow the output until all containers have exited").conflicts_with("until")
}))]
pub(crate) struct LogsArgs {
    #[command(flatten)]
    pub(crate) log: LogArgs,
    /// Show only the container with this number
    #[arg(long, value_name = "NUMBER")]
    pub(crate) index: Option<u64>,
    #[command(flatten)]
    pub(crate) style: Style,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// Show the events of the project's containers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose events --json web")]
pub(crate) struct EventsArgs {
    /// Print each event as a JSON object
    #[arg(long)]
    pub(crate) json: bool,
    /// Show events since a time (2026-01-02T15:04:05Z) or an age (10m)
    #[arg(long, value_name = "TIME")]
    pub(crate) since: Option<String>,
    /// Exit at this time or age; 0s exits after the past events
    #[arg(long, value_name = "TIME")]
    pub(crate) until: Option<String>,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// Show the processes of services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose top web")]
pub(crate) struct TopArgs {
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// Show a live stream of the resource usage of services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose stats --no-stream db")]
pub(crate) struct StatsArgs {
    #[command(flatten)]
    pub(crate) options: StatsOptions,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// Print the address of the host on which a port of a service is published
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose port web 80")]
pub(crate) struct PortArgs {
    /// Use the container with this number (default: the first that runs)
    #[arg(long, value_name = "NUMBER")]
    pub(crate) index: Option<u64>,
    /// Set the protocol
    #[arg(long, default_value = "tcp", value_parser = ["tcp", "udp"])]
    pub(crate) protocol: String,
    /// Service
    pub(crate) service: String,
    /// Port in the container
    pub(crate) port: u16,
}

/// List the volumes that the project has created
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose volumes db")]
pub(crate) struct VolumesArgs {
    /// Print only names
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Format the output: table, json, or a template such as '{{.Name}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// List the projects on this host
#[derive(Debug, clap::Args)]
#[command(
    after_help = "`minictl stack ls` lists the stacks of a cluster.\n\nExample: minictl compose ls -a"
)]
pub(crate) struct LsArgs {
    /// Also show projects whose containers are all stopped
    #[arg(short, long)]
    pub(crate) all: bool,
    /// Print only names
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Format the output: table, json, or a template such as '{{.Name}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// Show only projects that match: name=NAME
    #[arg(long = "filter", value_name = "FILTER")]
    pub(crate) filters: Vec<String>,
}

/// Check the compose files, and print them merged, with all variables replaced
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose config --services")]
pub(crate) struct ConfigArgs {
    /// Only check the files
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Print the names of the services
    #[arg(long, group = "list")]
    pub(crate) services: bool,
    /// Print the names of the images
    #[arg(long, group = "list")]
    pub(crate) images: bool,
    /// Print the names of the volumes
    #[arg(long, group = "list")]
    pub(crate) volumes: bool,
    /// Print the names of the networks
    #[arg(long, group = "list")]
    pub(crate) networks: bool,
    /// Print the names of the profiles
    #[arg(long, group = "list")]
    pub(crate) profiles: bool,
    /// Print the names of the models
    #[arg(long, group = "list")]
    pub(crate) models: bool,
    /// Print the variables that the files use, with their defaults
    #[arg(long, group = "list")]
    pub(crate) variables: bool,
    /// Print the variables that are set
    #[arg(long, group = "list")]
    pub(crate) environment: bool,
    /// Format the output
    #[arg(long, value_parser = ["yaml", "json"])]
    pub(crate) format: Option<String>,
    /// Write to this file instead of standard output
    #[arg(short, long, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,
    /// Check only the form of the files
    #[arg(long)]
    pub(crate) no_consistency: bool,
    /// Don't replace variables, and check only the form
    #[arg(long)]
    pub(crate) no_interpolate: bool,
    /// Don't read the env_file of services
    #[arg(long)]
    pub(crate) no_env_resolution: bool,
    /// Don't make paths absolute
    #[arg(long)]
    pub(crate) no_path_resolution: bool,
    /// Don't add defaults, such as the default network
    #[arg(long)]
    pub(crate) no_normalize: bool,
    /// Add to each image the digest that it has in its registry
    #[arg(long)]
    pub(crate) resolve_image_digests: bool,
    /// Print only the images with these digests, as an override file
    #[arg(long)]
    pub(crate) lock_image_digests: bool,
    /// Services, with those that they depend on (default: all)
    #[arg(value_name = "SERVICE")]
    pub(crate) names: Vec<String>,
}

/// Show the version of minictl
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose version --short")]
pub(crate) struct VersionArgs {
    /// Print only the number
    #[arg(long)]
    pub(crate) short: bool,
    /// Format the output
    #[arg(short, long, value_parser = ["pretty", "json"], default_value = "pretty")]
    pub(crate) format: String,
}
