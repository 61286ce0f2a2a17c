//! The arguments of the verbs that create, start, stop and remove containers.

use spec::detach::DetachKeys;

use crate::arguments::container::options::{ChangeableLimits, Options};
use crate::arguments::everyday::ApplicationArgs;

/// Create a container from an image and start it
#[derive(Debug, clap::Args)]
#[command(
    disable_help_flag = true,
    override_usage = "minictl run [OPTIONS] IMAGE [COMMAND] [ARG...]",
    after_help = "Options must come before the image; everything after it is the command to run.\n\n\
        Examples:\n  minictl run -it --rm debian bash\n  \
        minictl run -d --name web -p 8080:80 -v data:/srv -e MODE=test --memory 256m nginx\n  \
        minictl run -d --health-cmd 'redis-cli ping' --health-interval 10s redis"
)]
pub(crate) struct RunArgs {
    /// Run in the background and print the container ID
    #[arg(short, long)]
    pub(crate) detach: bool,
    /// Attach only this stream: stdin, stdout or stderr; without stdout and stderr, print the
    /// container ID
    #[arg(
        short,
        long,
        value_name = "STREAM",
        ignore_case = true,
        hide_possible_values = true,
        conflicts_with = "detach"
    )]
    pub(crate) attach: Vec<Stream>,
    /// Forward signals to the container
    #[arg(long = "sig-proxy", value_name = "BOOL", default_value = "true", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", action = clap::ArgAction::Set, hide_possible_values = true)]
    pub(crate) proxy_signals: bool,
    /// Set the key sequence that detaches from the container
    #[arg(long, value_name = "KEYS", default_value = "ctrl-p,ctrl-q", value_parser = str::parse::<DetachKeys>)]
    pub(crate) detach_keys: DetachKeys,
    #[command(flatten)]
    pub(crate) options: Options,
}

/// A standard stream of the container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Stream {
    Stdin,
    Stdout,
    Stderr,
}

/// Create a container without starting it
#[derive(Debug, clap::Args)]
#[command(
    disable_help_flag = true,
    override_usage = "minictl create [OPTIONS] IMAGE [COMMAND] [ARG...]",
    after_help = "Example: minictl create --name web -p 8080:80 nginx"
)]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    pub(crate) options: Options,
}

/// Start stopped services or containers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl start -ai job")]
pub(crate) struct StartArgs {
    #[command(flatten)]
    pub(crate) application: ApplicationArgs,
    /// Attach to the output, forward signals and exit with the container's exit code
    #[arg(short, long)]
    pub(crate) attach: bool,
    /// Attach standard input
    #[arg(short, long)]
    pub(crate) interactive: bool,
    /// Set the key sequence that detaches from the container
    #[arg(long, value_name = "KEYS", default_value = "ctrl-p,ctrl-q", value_parser = str::parse::<DetachKeys>)]
    pub(crate) detach_keys: DetachKeys,
    /// Names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub(crate) containers: Vec<String>,
}

/// Stop services or running containers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl stop -t 30 db")]
pub(crate) struct StopArgs {
    #[command(flatten)]
    pub(crate) application: ApplicationArgs,
    /// Wait this many seconds before killing the container; -1 to wait forever (default: its
    /// --stop-timeout, or 10)
    #[arg(
        short,
        long,
        visible_alias = "timeout",
        value_name = "SECONDS",
        allow_negative_numbers = true
    )]
    pub(crate) time: Option<i64>,
    /// Names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub(crate) containers: Vec<String>,
}

/// Restart services or containers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl restart shop/web")]
pub(crate) struct RestartArgs {
    #[command(flatten)]
    pub(crate) application: ApplicationArgs,
    /// Wait this many seconds before killing the container; -1 to wait forever (default: its
    /// --stop-timeout, or 10)
    #[arg(
        short,
        long,
        visible_alias = "timeout",
        value_name = "SECONDS",
        allow_negative_numbers = true
    )]
    pub(crate) time: Option<i64>,
    /// Names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub(crate) containers: Vec<String>,
}

/// Kill running containers, or send them another signal
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl kill -s HUP web")]
pub(crate) struct KillArgs {
    #[command(flatten)]
    pub(crate) application: ApplicationArgs,
    /// Send this signal: KILL, SIGHUP, 15
    #[arg(short, long, value_name = "SIGNAL", default_value = "KILL")]
    pub(crate) signal: String,
    /// Names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub(crate) containers: Vec<String>,
}

/// Pause all processes of containers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl pause web")]
pub(crate) struct PauseArgs {
    #[command(flatten)]
    pub(crate) application: ApplicationArgs,
    /// Names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub(crate) containers: Vec<String>,
}

/// Resume paused containers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl unpause web")]
pub(crate) struct UnpauseArgs {
    #[command(flatten)]
    pub(crate) application: ApplicationArgs,
    /// Names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub(crate) containers: Vec<String>,
}

/// Remove containers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl rm -f web")]
pub(crate) struct RmArgs {
    /// Remove running containers too, and ignore missing ones
    #[arg(short, long)]
    pub(crate) force: bool,
    /// Remove anonymous volumes of the container too
    #[arg(short, long)]
    pub(crate) volumes: bool,
    /// Names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub(crate) containers: Vec<String>,
}

/// Rename a container
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl rename web web-old")]
pub(crate) struct RenameArgs {
    /// Name or ID
    pub(crate) container: String,
    /// New name
    pub(crate) new_name: String,
}

/// Update the limits or the restart policy of containers, at once if they run
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  minictl update --memory 1g --cpus 2 web\n  minictl update --restart unless-stopped web"
)]
pub(crate) struct UpdateArgs {
    /// Set the restart policy: no, on-failure[:RETRIES], always or unless-stopped
    #[arg(long, value_name = "POLICY")]
    pub(crate) restart: Option<String>,
    /// Names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub(crate) containers: Vec<String>,
    #[command(flatten)]
    pub(crate) limits: ChangeableLimits,
}

/// Wait until containers exit, then print their exit codes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl wait job")]
pub(crate) struct WaitArgs {
    /// Names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub(crate) containers: Vec<String>,
}

/// Remove all stopped containers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl container prune -f")]
pub(crate) struct PruneArgs {
    /// Remove only containers that match: until=TIME|AGE (created before), label=KEY[=VALUE] or
    /// label!=KEY[=VALUE]
    #[arg(long = "filter", value_name = "FILTER")]
    pub(crate) filters: Vec<String>,
    /// Don't ask for confirmation
    #[arg(short, long)]
    pub(crate) force: bool,
}
