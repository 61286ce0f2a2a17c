//! The arguments of the verbs that enter or copy a container.

use std::path::PathBuf;

use clap::ArgAction;
use spec::detach::DetachKeys;

use crate::arguments::everyday::ApplicationArgs;

/// Run a command in a service, or in a running container
#[derive(Debug, clap::Args)]
#[command(
    disable_help_flag = true,
    override_usage = "minictl exec [OPTIONS] CONTAINER COMMAND [ARG...]",
    after_help = "Examples:\n  minictl exec -it web sh\n  minictl exec shop/db.1 pg_isready"
)]
pub(crate) struct ExecArgs {
    #[command(flatten)]
    pub(crate) application: ApplicationArgs,
    /// Run the command in the background
    #[arg(short, long)]
    pub(crate) detach: bool,
    /// Keep standard input open
    #[arg(short, long)]
    pub(crate) interactive: bool,
    /// Allocate a terminal
    #[arg(short, long)]
    pub(crate) tty: bool,
    /// Set an environment variable: NAME=VALUE, or NAME to pass on its current value
    #[arg(short, long = "env", value_name = "ENV")]
    pub(crate) env: Vec<String>,
    /// Read environment variables from a file
    #[arg(long = "env-file", value_name = "FILE")]
    pub(crate) env_files: Vec<PathBuf>,
    /// Set the working directory
    #[arg(short, long, value_name = "DIR")]
    pub(crate) workdir: Option<String>,
    /// Run as this user: name or UID, optionally with :group or :GID
    #[arg(short, long, value_name = "USER[:GROUP]")]
    pub(crate) user: Option<String>,
    /// Give the command all capabilities
    #[arg(long)]
    pub(crate) privileged: bool,
    /// Container, then the command and its arguments
    #[arg(required = true, num_args = 2.., trailing_var_arg = true, value_names = ["CONTAINER", "COMMAND"], hide = true)]
    pub(crate) container_and_command: Vec<String>,
    /// Print help
    #[arg(long, action = ArgAction::Help)]
    pub(crate) help: Option<bool>,
}

/// Attach this terminal to a running container
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl attach shell   # ctrl-p ctrl-q leaves it running")]
pub(crate) struct AttachArgs {
    /// Don't attach standard input
    #[arg(long)]
    pub(crate) no_stdin: bool,
    /// Forward signals to the container
    #[arg(long = "sig-proxy", value_name = "BOOL", default_value = "true", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", action = clap::ArgAction::Set, hide_possible_values = true)]
    pub(crate) proxy_signals: bool,
    /// Set the key sequence that detaches from the container
    #[arg(long, value_name = "KEYS", default_value = "ctrl-p,ctrl-q", value_parser = str::parse::<DetachKeys>)]
    pub(crate) detach_keys: DetachKeys,
    /// Name or ID
    pub(crate) container: String,
}

/// Copy files between a container and this host
///
/// The container may be running or stopped. If the target is a directory, the source is copied into
/// it; SOURCE/. copies only the content of a directory. With - as the source, a tar archive from
/// standard input is extracted to a directory of the container. With - as the target, the source is
/// written to standard output as a tar archive.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl cp web:/etc/nginx/nginx.conf .
  minictl cp ./site/. web:/usr/share/nginx/html")]
pub(crate) struct CpArgs {
    #[command(flatten)]
    pub(crate) application: ApplicationArgs,
    #[command(flatten)]
    pub(crate) options: CopyArgs,
    /// CONTAINER:PATH, a path on this host, or -
    pub(crate) source: PathBuf,
    /// CONTAINER:PATH, a path on this host, or -
    pub(crate) target: PathBuf,
}

/// The options of `cp` and `compose cp`.
#[derive(Debug, clap::Args)]
pub(crate) struct CopyArgs {
    /// Give copies in the container to its user; keep the owners of copies on this host
    #[arg(short, long)]
    pub(crate) archive: bool,
    /// If the source is a symbolic link, copy its target
    #[arg(short = 'L', long)]
    pub(crate) follow_link: bool,
    /// Don't print how much was copied
    #[arg(short, long)]
    pub(crate) quiet: bool,
}

/// Export the files of a container as a tar archive, without its volumes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl export -o web.tar web")]
pub(crate) struct ExportArgs {
    /// Write to this file instead of standard output
    #[arg(short, long, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,
    /// Name or ID
    pub(crate) container: String,
}

/// Create an image from a container, without its volumes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl commit -c 'ENV DEBUG=1' web web:debug")]
pub(crate) struct CommitArgs {
    /// Set the author, such as "Ada <ada@example.org>"
    #[arg(short, long)]
    pub(crate) author: Option<String>,
    /// Apply a Dockerfile instruction to the image, such as CMD, ENV, EXPOSE or USER
    #[arg(short, long = "change", value_name = "INSTRUCTION")]
    pub(crate) changes: Vec<String>,
    /// Add a comment to the history of the image
    #[arg(short, long)]
    pub(crate) message: Option<String>,
    /// Pause the container while its files are read
    #[arg(short, long, value_name = "BOOL", default_value_t = true, action = ArgAction::Set)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub(crate) pause: bool,
    /// Don't pause the container; the same as --pause=false
    #[arg(long)]
    pub(crate) no_pause: bool,
    /// Name or ID
    pub(crate) container: String,
    /// Name of the new image
    #[arg(value_name = "REPOSITORY[:TAG]")]
    pub(crate) name: Option<String>,
}
