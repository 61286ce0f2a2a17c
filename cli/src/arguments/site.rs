//! The arguments of `minictl site` and `minictl requests`.

use remote::Hangup;
use spec::duration::Span;
use telemetry::requests::{MAX_LISTED, Statuses};

use crate::arguments::everyday::ApplicationArgs;
use crate::arguments::reach::Reach;

/// List sites with their requests per second, errors and latency
#[derive(Debug, clap::Subcommand)]
pub(crate) enum SiteCommand {
    #[command(visible_alias = "list")]
    Ls(LsArgs),
}

/// List sites with their requests per second, errors and latency
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl site ls
  minictl site ls --since 14h --until 6h

Errors are mostly responses with status 500 or above. Latency is the time until the head of the response; P99 is the latency that 99 % of the requests don't exceed.
For the reasons, see 'minictl why SITE' and 'minictl requests SITE --by path'.")]
pub(crate) struct LsArgs {
    /// List only the sites of this application
    #[arg(short, long, value_name = "NAME")]
    pub(crate) project_name: Option<String>,
    /// Count the requests since a time (2026-01-02T15:04:05Z) or an age (12h, 7d)
    #[arg(long, value_name = "TIME", default_value = "1m")]
    pub(crate) since: String,
    /// Count them until this time or age
    #[arg(long, value_name = "TIME")]
    pub(crate) until: Option<String>,
    /// Format the output: table, json, or a template such as '{{.URL}} {{.Requests}} {{.Failed}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
}

/// List, follow or sum up the HTTP requests of sites
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl requests example.org --by path
  minictl requests --status 5xx --since 12h
  minictl requests -f --slower-than 500ms --path /api

Each node keeps its requests for 7 days, in at most 128 MiB, and without query strings.")]
pub(crate) struct RequestsArgs {
    #[command(flatten)]
    pub(crate) application: ApplicationArgs,
    /// A site or host name, a service or a stack (default: all)
    #[arg(value_name = "SITE")]
    pub(crate) site: Option<String>,
    /// Show only requests with these statuses, such as 404 or 5xx
    #[arg(long = "status", value_name = "STATUS", value_delimiter = ',')]
    pub(crate) statuses: Vec<Statuses>,
    /// Show only this path and those below it; * stands for one segment
    #[arg(long, value_name = "PATH")]
    pub(crate) path: Option<String>,
    /// Show only requests with at least this latency, such as 500ms
    #[arg(long, value_name = "DURATION")]
    pub(crate) slower_than: Option<Span>,
    /// Show requests since a time (2026-01-02T15:04:05Z) or an age (10m, 2d) [default with --by:
    /// one hour]
    #[arg(long, value_name = "TIME")]
    pub(crate) since: Option<String>,
    /// Show requests until this time or age
    #[arg(long, value_name = "TIME")]
    pub(crate) until: Option<String>,
    /// Sum the requests up; the most failing come first, then the slowest
    #[arg(long, value_name = "FIELD")]
    pub(crate) by: Option<Field>,
    /// Keep printing new requests
    #[arg(short, long, conflicts_with_all = ["by", "until"])]
    pub(crate) follow: bool,
    /// Print at most this many requests or sums
    #[arg(
        short = 'n',
        long,
        alias = "tail",
        value_name = "N",
        default_value = "50"
    )]
    #[arg(value_parser = clap::value_parser!(u16).range(..=MAX_LISTED as i64))]
    pub(crate) limit: u16,
    /// Format the output: table, json, or a template such as '{{.Client}} {{.Path}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
}

/// A field by which requests can be summed up.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum Field {
    Path,
    Status,
}

impl SiteCommand {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        let Self::Ls(LsArgs {
            project_name: _,
            since: _,
            until: _,
            format: _,
        }) = self;
        Reach::host_or_cluster().on_any_manager()
    }
}

impl RequestsArgs {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        let Self {
            application: _,
            site: _,
            statuses: _,
            path: _,
            slower_than: _,
            since: _,
            until: _,
            by: _,
            follow: _,
            limit: _,
            format: _,
        } = self;
        Reach::host_or_cluster()
            .naming_services()
            .on_hangup(Hangup::Kill)
    }
}
