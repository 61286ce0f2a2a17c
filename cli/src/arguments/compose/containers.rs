//! The arguments of the verbs that enter or copy one container of a project.

use std::path::PathBuf;

use clap::ArgAction;
use spec::detach::DetachKeys;
use spec::port::PortSpec;
use spec::security::CapabilityName;

use crate::arguments::compose::project::{ImageArgs, for_service};
use crate::arguments::container;
use crate::arguments::container::access::CopyArgs;

/// Run a command in a running container of a service
#[derive(Debug, clap::Args)]
#[command(
    override_usage = "minictl compose exec [OPTIONS] SERVICE COMMAND [ARG...]",
    after_help = "Example: minictl compose exec db psql -U app"
)]
pub(crate) struct ExecArgs {
    #[command(flatten)]
    pub(crate) process: ProcessArgs,
    /// Use the container with this number (default: the first that runs)
    #[arg(long, value_name = "NUMBER")]
    pub(crate) index: Option<u64>,
    /// Give the command all capabilities
    #[arg(long)]
    pub(crate) privileged: bool,
    /// Service, then the command and its arguments
    #[arg(required = true, num_args = 2.., trailing_var_arg = true, value_names = ["SERVICE", "COMMAND"], hide = true)]
    pub(crate) service_and_command: Vec<String>,
}

/// The options of `exec` and `run`.
#[derive(Debug, clap::Args)]
pub(crate) struct ProcessArgs {
    /// Run in the background
    #[arg(short, long)]
    pub(crate) detach: bool,
    /// Don't allocate a terminal (default: allocate one if there is one)
    #[arg(short = 'T', long, alias = "no-TTY")]
    pub(crate) no_tty: bool,
    /// Allocate a terminal if there is one; this is the default
    #[arg(short, long, hide = true, overrides_with = "no_tty")]
    pub(crate) tty: bool,
    /// Pass on standard input
    #[arg(short, long, value_name = "BOOL", default_value = "true", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", action = ArgAction::Set, hide_possible_values = true)]
    pub(crate) interactive: bool,
    /// Set an environment variable: NAME=VALUE, or NAME to pass on its current value
    #[arg(short, long, value_name = "ENV")]
    pub(crate) env: Vec<String>,
    /// Set the working directory
    #[arg(short, long, value_name = "DIR")]
    pub(crate) workdir: Option<String>,
    /// Run as this user: name or UID, optionally with :group or :GID
    #[arg(short, long, value_name = "USER[:GROUP]")]
    pub(crate) user: Option<String>,
}

/// Run a command in a new container of a service, after starting the services that it depends on
#[derive(Debug, clap::Args)]
#[command(
    override_usage = "minictl compose run [OPTIONS] SERVICE [COMMAND] [ARG...]",
    after_help = "Example: minictl compose run --rm web ./manage.py migrate"
)]
pub(crate) struct RunArgs {
    /// Remove the container when it exits
    #[arg(long = "rm")]
    pub(crate) remove: bool,
    #[command(flatten)]
    pub(crate) process: ProcessArgs,
    /// Set the name of the container
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// Replace the entrypoint of the service
    #[arg(long, value_name = "COMMAND")]
    pub(crate) entrypoint: Option<String>,
    /// Set a label: KEY=VALUE
    #[arg(short, long = "label", alias = "labels", value_name = "LABEL")]
    pub(crate) labels: Vec<String>,
    /// Mount a volume or a directory: SOURCE:TARGET[:ro]
    #[arg(short, long = "volume", alias = "volumes", value_name = "VOLUME")]
    pub(crate) volumes: Vec<String>,
    /// Read environment variables from this file
    #[arg(long, value_name = "FILE")]
    pub(crate) env_from_file: Vec<PathBuf>,
    /// Add a Linux capability
    #[arg(long, value_name = "NAME")]
    pub(crate) cap_add: Vec<CapabilityName>,
    /// Drop a Linux capability
    #[arg(long, value_name = "NAME")]
    pub(crate) cap_drop: Vec<CapabilityName>,
    /// Don't show progress
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Publish a port: [ADDRESS:][HOST_PORT:]PORT
    #[arg(short, long, value_name = "PORT", value_parser = str::parse::<PortSpec>)]
    pub(crate) publish: Vec<PortSpec>,
    /// Publish the ports of the service
    #[arg(short = 'P', long, conflicts_with = "publish")]
    pub(crate) service_ports: bool,
    /// Let other containers reach it by the names of the service
    #[arg(long)]
    pub(crate) use_aliases: bool,
    /// Don't start the services that it depends on
    #[arg(long)]
    pub(crate) no_deps: bool,
    /// Remove containers of services that are not in the files
    #[arg(long)]
    pub(crate) remove_orphans: bool,
    #[command(flatten)]
    pub(crate) images: ImageArgs,
    /// Set the key sequence that detaches from the container
    #[arg(long, value_name = "KEYS", default_value = "ctrl-p,ctrl-q", value_parser = str::parse::<DetachKeys>)]
    pub(crate) detach_keys: DetachKeys,
    /// Service, then the command and its arguments
    #[arg(required = true, num_args = 1.., trailing_var_arg = true, value_name = "SERVICE", hide = true)]
    pub(crate) service_and_command: Vec<String>,
}

/// Attach this terminal to a running container of a service
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose attach web")]
#[command(mut_args(for_service))]
#[group(skip)]
pub(crate) struct AttachArgs {
    #[command(flatten)]
    pub(crate) plain: container::access::AttachArgs,
    /// Use the container with this number (default: the first that runs)
    #[arg(long, value_name = "NUMBER")]
    pub(crate) index: Option<u64>,
}

/// Copy files between the containers of a service and this host
#[derive(Debug, clap::Args)]
#[command(after_help = "\
It copies into all containers of the service, and out of the first one. Paths are as for 'minictl cp'.

Examples:
  minictl compose cp ./site/. web:/usr/share/nginx/html
  minictl compose cp --index 2 web:/var/log/app.log .")]
pub(crate) struct CpArgs {
    #[command(flatten)]
    pub(crate) options: CopyArgs,
    /// Use only the container with this number
    #[arg(long, value_name = "NUMBER")]
    pub(crate) index: Option<u64>,
    /// Include the containers of compose run
    #[arg(long)]
    pub(crate) all: bool,
    /// SERVICE:PATH, a path on this host, or -
    pub(crate) source: PathBuf,
    /// SERVICE:PATH, a path on this host, or -
    pub(crate) target: PathBuf,
}

/// Create an image from a container of a service, without its volumes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose commit web web:debug")]
#[command(mut_args(for_service))]
#[group(skip)]
pub(crate) struct CommitArgs {
    #[command(flatten)]
    pub(crate) plain: container::access::CommitArgs,
    /// Use the container with this number (default: the first that runs)
    #[arg(long, value_name = "NUMBER")]
    pub(crate) index: Option<u64>,
}

/// Export the files of a container of a service as a tar archive, without its volumes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose export -o web.tar web")]
#[command(mut_args(for_service))]
#[group(skip)]
pub(crate) struct ExportArgs {
    #[command(flatten)]
    pub(crate) plain: container::access::ExportArgs,
    /// Use the container with this number (default: the first that runs)
    #[arg(long, value_name = "NUMBER")]
    pub(crate) index: Option<u64>,
}
