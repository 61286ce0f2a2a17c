//! The arguments of the verbs that create, start, stop and remove the containers of a project.

use crate::arguments::compose::project::{ImageArgs, ProjectArgs, Style, Timeout};

/// The options with which no logs are shown.
const DETACHED: [&str; 3] = ["detach", "wait", "no_start"];

/// Create or update the application of a compose file
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct TopLevelUp {
    #[command(flatten)]
    pub(crate) args: UpArgs,
    #[command(flatten, next_help_heading = "Project options")]
    pub(crate) project: ProjectArgs,
}

/// Create or update the application of a compose file
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Without -d, it shows the logs. Run it again after a change: only what has changed is replaced.\n\n\
    Where minid runs, root's new application becomes a stack: it gets sites, releases and rollbacks, and Ctrl-C leaves \
    it running. Elsewhere, and with --local, --watch, --abort-on-* or --exit-code-from, it becomes a project as in \
    Docker Compose, which Ctrl-C stops. An application stays what it is.\n\n\
    Examples:\n  minictl up\n  minictl up -d --build --wait\n  minictl up -d --scale worker=3\n  \
    minictl up --exit-code-from tests"
)]
pub(crate) struct UpArgs {
    /// Return when the containers have started, or the update of a stack has ended
    #[arg(short, long)]
    pub(crate) detach: bool,
    /// Like --detach, but return only when the containers are healthy
    #[arg(long)]
    pub(crate) wait: bool,
    /// Fail if a container is not ready after this many seconds
    #[arg(long, value_name = "SECONDS")]
    pub(crate) wait_timeout: Option<u64>,
    /// Watch the new tasks of a stack for this long; 0s only waits until they answer
    #[arg(long, value_name = "DURATION", value_parser = spec::duration::parse_or_seconds)]
    pub(crate) monitor: Option<std::time::Duration>,
    /// Send your registry credentials to the nodes of a stack; a project always uses them
    #[arg(long)]
    pub(crate) with_registry_auth: bool,
    #[command(flatten)]
    pub(crate) create: CreateOptions,
    /// Don't start the services that the named ones depend on
    #[arg(long)]
    pub(crate) no_deps: bool,
    /// Create the containers without starting them
    #[arg(long, conflicts_with = "wait")]
    pub(crate) no_start: bool,
    /// Replace containers, and give them empty anonymous volumes
    #[arg(short = 'V', long, conflicts_with = "no_recreate")]
    pub(crate) renew_anon_volumes: bool,
    /// Replace the containers of the services that the named ones depend on
    #[arg(long, conflicts_with = "no_recreate")]
    pub(crate) always_recreate_deps: bool,
    /// Stop all containers when one exits
    #[arg(long, conflicts_with_all = DETACHED)]
    pub(crate) abort_on_container_exit: bool,
    /// Stop all containers when one fails
    #[arg(long, conflicts_with_all = DETACHED)]
    pub(crate) abort_on_container_failure: bool,
    /// Stop all containers when one exits, and exit with the code of this service
    #[arg(long, value_name = "SERVICE", conflicts_with_all = DETACHED)]
    pub(crate) exit_code_from: Option<String>,
    /// Update the containers when files change, as develop.watch says
    #[arg(short, long, conflicts_with_all = DETACHED)]
    #[arg(conflicts_with_all = ["no_build", "abort_on_container_exit", "abort_on_container_failure", "exit_code_from"])]
    pub(crate) watch: bool,
    /// Also show the logs of the services that the named ones depend on
    #[arg(long, conflicts_with_all = DETACHED)]
    pub(crate) attach_dependencies: bool,
    /// Show only the logs of this service
    #[arg(long, value_name = "SERVICE")]
    pub(crate) attach: Vec<String>,
    /// Ignored: there is no menu
    #[arg(long = "menu", hide = true)]
    pub(crate) _menu: bool,
    /// Don't show the logs of this service
    #[arg(long, value_name = "SERVICE")]
    pub(crate) no_attach: Vec<String>,
    /// Show timestamps
    #[arg(long)]
    pub(crate) timestamps: bool,
    #[command(flatten)]
    pub(crate) style: Style,
    #[command(flatten)]
    pub(crate) timeout: Timeout,
    /// Services, with those that they depend on (default: all)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// The options of `up` and `create`.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct CreateOptions {
    #[command(flatten)]
    pub(crate) images: ImageArgs,
    /// Replace containers even if nothing has changed
    #[arg(long)]
    pub(crate) force_recreate: bool,
    /// Don't replace containers that exist
    #[arg(long, conflicts_with = "force_recreate")]
    pub(crate) no_recreate: bool,
    /// Remove containers of services that are not in the files
    #[arg(long)]
    pub(crate) remove_orphans: bool,
    /// Run this number of containers of a service
    #[arg(long, value_name = "SERVICE=NUMBER", value_parser = scale)]
    pub(crate) scale: Vec<(String, u64)>,
    /// Docker Compose then empties volumes whose settings have changed; this fails instead
    #[arg(short, long, alias = "y", hide = true)]
    pub(crate) yes: bool,
}

pub(crate) fn scale(text: &str) -> Result<(String, u64), &'static str> {
    let (service, number) = text.split_once('=').unwrap_or((text, ""));
    let number = number
        .parse()
        .map_err(|_| "use SERVICE=NUMBER, such as web=3")?;
    Ok((service.to_owned(), number))
}

/// Create the containers of services without starting them
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose create --build web")]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    pub(crate) create: CreateOptions,
    /// Services, with those that they depend on (default: all)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// Set the number of containers of services, until the next up
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose scale web=3 worker=0")]
pub(crate) struct ScaleArgs {
    /// Don't start the services that they depend on
    #[arg(long)]
    pub(crate) no_deps: bool,
    /// Services, each with its number of containers
    #[arg(required = true, value_name = "SERVICE=NUMBER", value_parser = scale)]
    pub(crate) numbers: Vec<(String, u64)>,
}

/// Set the number of replicas of services, until the next 'up'
#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(after_help = "Example: minictl scale shop/web=3 shop/worker=0")]
pub(crate) struct TopLevelScale {
    #[command(flatten)]
    pub(crate) args: ScaleArgs,
    #[command(flatten, next_help_heading = "Project options")]
    pub(crate) project: ProjectArgs,
}

/// Stop and remove the containers and networks of a compose file
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct TopLevelDown {
    #[command(flatten)]
    pub(crate) args: DownArgs,
    #[command(flatten, next_help_heading = "Project options")]
    pub(crate) project: ProjectArgs,
}

/// Stop and remove the containers and networks of a compose file
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Volumes stay unless you use -v. External networks and volumes always stay.\n\n\
    Examples:\n  minictl down\n  minictl down -v --remove-orphans"
)]
pub(crate) struct DownArgs {
    /// Also remove the volumes of the services, with their data; the data of bind mounts stays
    #[arg(short, long, alias = "volume")]
    pub(crate) volumes: bool,
    /// Also remove images: local for those that were built for a service without `image`, or all
    #[arg(long, value_name = "WHICH", value_parser = which_images)]
    pub(crate) rmi: Option<RemoveImages>,
    /// Also remove containers of services that are not in the files, and those of compose run
    #[arg(long)]
    pub(crate) remove_orphans: bool,
    #[command(flatten)]
    pub(crate) timeout: Timeout,
    /// Services (default: those of the enabled profiles)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// The values of `down --rmi`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RemoveImages {
    Local,
    All,
}

fn which_images(text: &str) -> Result<RemoveImages, &'static str> {
    match text {
        "local" => Ok(RemoveImages::Local),
        "all" => Ok(RemoveImages::All),
        _ => Err("use local or all"),
    }
}

/// Start the stopped containers of services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose start db")]
pub(crate) struct StartArgs {
    /// Return only when the containers are healthy
    #[arg(long)]
    pub(crate) wait: bool,
    /// Fail if a container is not ready after this many seconds
    #[arg(long, value_name = "SECONDS")]
    pub(crate) wait_timeout: Option<u64>,
    /// Services, with those that they depend on (default: those of the enabled profiles)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// Stop the containers of services without removing them
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose stop -t 30 db")]
pub(crate) struct StopArgs {
    #[command(flatten)]
    pub(crate) timeout: Timeout,
    /// Services (default: those of the enabled profiles)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// Restart the containers of services; use up to apply changes of the files
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose restart web")]
pub(crate) struct RestartArgs {
    /// Don't restart the services that share their namespaces or depend on them with
    /// `restart: true`
    #[arg(long)]
    pub(crate) no_deps: bool,
    #[command(flatten)]
    pub(crate) timeout: Timeout,
    /// Services (default: those of the enabled profiles)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// Kill the containers of services, or send them another signal
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose kill -s HUP proxy")]
pub(crate) struct KillArgs {
    /// Send this signal (default: KILL)
    #[arg(short, long, value_name = "SIGNAL")]
    pub(crate) signal: Option<String>,
    /// Also kill containers of services that are not in the files, or not enabled
    #[arg(long)]
    pub(crate) remove_orphans: bool,
    /// Services (default: those of the enabled profiles)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// Pause all processes of services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose pause worker")]
pub(crate) struct PauseArgs {
    /// Services (default: those of the enabled profiles)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// Resume paused services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose unpause worker")]
pub(crate) struct UnpauseArgs {
    /// Services (default: those of the enabled profiles)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// Remove the stopped containers of services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose rm -sf worker")]
pub(crate) struct RmArgs {
    /// Don't ask for confirmation
    #[arg(short, long)]
    pub(crate) force: bool,
    /// Stop running containers first
    #[arg(short, long)]
    pub(crate) stop: bool,
    /// Also remove their anonymous volumes
    #[arg(short, long)]
    pub(crate) volumes: bool,
    /// Ignored, as by Docker Compose
    #[arg(short = 'a', long = "all", hide = true)]
    pub(crate) _all: bool,
    /// Services (default: those of the enabled profiles)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// Wait until the containers of services have exited, and exit with the highest of their codes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose wait --down-project tests")]
pub(crate) struct WaitArgs {
    /// Then remove all containers and networks of the project
    #[arg(long)]
    pub(crate) down_project: bool,
    /// Services
    #[arg(required = true, value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// Start services, and update their containers when files change, as develop.watch says
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Ctrl-C leaves the containers running. `minictl up --watch` stops them.\n\n\
    Example: minictl compose watch web"
)]
pub(crate) struct WatchArgs {
    /// Don't build and start the services first
    #[arg(long)]
    pub(crate) no_up: bool,
    /// Don't show the progress of builds
    #[arg(long)]
    pub(crate) quiet: bool,
    /// Remove the image that a rebuild has replaced, unless it has a name or is in use
    #[arg(long, value_name = "BOOL", default_value = "true", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", action = clap::ArgAction::Set, hide_possible_values = true)]
    pub(crate) prune: bool,
    #[command(flatten)]
    pub(crate) style: Style,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}
