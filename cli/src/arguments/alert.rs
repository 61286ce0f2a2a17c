//! The arguments of `minictl alert`.

use clap::Subcommand;
use remote::Named;
use serde::{Deserialize, Serialize};

use crate::arguments::reach::Reach;

/// Send the problems that `doctor` finds to a webhook: in a cluster those of its nodes and
/// services, otherwise this host's
#[derive(Debug, Subcommand)]
pub(crate) enum AlertCommand {
    Check(CheckArgs),
    Off(OffArgs),
    Set(SetArgs),
    Status(StatusArgs),
    Test(TestArgs),
}

/// Check this host once, and send the alerts that are due; mini-jobs.timer does that every minute
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl alert check")]
pub(crate) struct CheckArgs {
    /// Check the cluster instead. Only the minid of the leader should run this
    #[arg(long, hide = true)]
    pub(crate) cluster: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Format {
    #[default]
    Json,
    Slack,
    Ntfy,
}

/// Switch alerts off, and remove their settings and the messages that were not delivered
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl alert off")]
pub(crate) struct OffArgs {
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
}

/// Switch alerts on, or change the settings that are given
#[derive(Debug, clap::Args)]
#[command(
    arg_required_else_help = true,
    after_help = "\
Examples:
  minictl alert set --webhook https://ntfy.sh/my-secret-topic --format ntfy --name prod
  minictl alert set --webhook @slack-url.txt --format slack
  minictl alert set --after 5m --heartbeat https://hc-ping.com/my-check"
)]
pub(crate) struct SetArgs {
    /// Send messages to this URL; @FILE reads it from a file
    #[arg(long, value_name = "URL")]
    pub(crate) webhook: Option<String>,
    /// Write messages in this format [default: json]
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<Format>,
    /// Report a problem when it has lasted this long [default: 2m]
    #[arg(long, value_name = "DURATION", value_parser = spec::duration::milliseconds)]
    pub(crate) after: Option<u64>,
    /// Request this URL after each check, for a monitor that notices when that stops; @FILE reads
    /// it from a file, and '' removes it
    #[arg(long, value_name = "URL")]
    pub(crate) heartbeat: Option<String>,
    /// Begin messages with this name [default: cluster, or the name of the host]
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<String>,
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
}

/// Show the settings of alerts, and the problems that the last check has found
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: minictl alert status

Exit codes: 0 alerts are on, 1 they are off or can't be delivered.")]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ScopeArgs {
    /// Act on the alerts of this host and its own containers, even if it is in a cluster
    #[arg(long)]
    pub(crate) local: bool,
}

/// Send a test message the way that alerts are sent, and wait until the webhook has accepted it
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl alert test")]
pub(crate) struct TestArgs {
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
}

impl AlertCommand {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        match self {
            Self::Check(CheckArgs { cluster: _ }) => Reach::host_or_cluster(),
            Self::Off(OffArgs {
                scope: ScopeArgs { local: _ },
            }) => Reach::host_or_cluster(),
            Self::Set(SetArgs {
                webhook,
                format: _,
                after: _,
                heartbeat,
                name: _,
                scope: ScopeArgs { local: _ },
            }) => {
                let urls = webhook.iter().chain(heartbeat);
                let files = urls.filter_map(|url| url.strip_prefix('@'));
                Reach::host_or_cluster().naming(files.map(|path| Named::SmallFile(path.into())))
            }
            Self::Status(StatusArgs {
                scope: ScopeArgs { local: _ },
            }) => Reach::host_or_cluster(),
            Self::Test(TestArgs {
                scope: ScopeArgs { local: _ },
            }) => Reach::host_or_cluster(),
        }
    }
}
