//! The arguments of `minictl alert`.

use clap::Subcommand;
use remote::FileArgument;

use crate::arguments::reach::Reach;

/// Send the problems that `doctor` finds in a cluster to a webhook
#[derive(Debug, Subcommand)]
pub(crate) enum AlertCommand {
    Ack(AckArgs),
    /// Switch alerts off, and remove their settings and the messages that were not delivered
    #[command(after_help = "Example: minictl alert off")]
    Off,
    Set(SetArgs),
    /// Show the settings of alerts, and the problems that the last check has found
    #[command(after_help = "\
Example: minictl alert status

Exit codes: 0 alerts are on, 1 they are off or can't be delivered.")]
    Status,
    /// Send a test message the way that alerts are sent, and wait until the webhook has accepted it
    #[command(after_help = "Example: minictl alert test")]
    Test,
}

/// Acknowledge a problem for a time, so that it sends no alert and does not stop an upgrade
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl alert ack node2 disk --for 3d
  minictl alert ack shop/worker
  minictl alert ack node2 --for 0

It is still a problem for 'doctor' and the dashboard. This also works while alerts are off.")]
pub(crate) struct AckArgs {
    /// The name of a node or a service, or the word 'cluster'
    pub(crate) subject: String,
    /// The kind of the problem, as in 'doctor --format json' [default: all that it has now]
    pub(crate) kind: Option<String>,
    /// Acknowledge it for this long; 0 withdraws an acknowledgement
    #[arg(long = "for", value_name = "DURATION", default_value = "24h", value_parser = spec::duration::milliseconds)]
    pub(crate) duration_ms: u64,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum Format {
    Json,
    Slack,
    Ntfy,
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
    /// Also report each commit that a followed branch deploys, or fails to
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub(crate) deployments: Option<bool>,
    /// Begin messages with this name [default: cluster]
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<String>,
}

impl AlertCommand {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        match self {
            Self::Ack(AckArgs {
                subject: _,
                kind: _,
                duration_ms: _,
            }) => Reach::host_or_cluster(),
            Self::Off | Self::Status | Self::Test => Reach::host_or_cluster(),
            Self::Set(SetArgs {
                webhook,
                format: _,
                after: _,
                heartbeat,
                deployments: _,
                name: _,
            }) => {
                let urls = webhook.iter().chain(heartbeat);
                let files = urls.filter_map(|url| url.strip_prefix('@'));
                Reach::host_or_cluster()
                    .naming(files.map(|path| FileArgument::SmallFile(path.into())))
            }
        }
    }
}
