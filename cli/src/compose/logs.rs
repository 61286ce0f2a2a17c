//! `minictl compose logs`.

use std::thread;

use engine::{Container, LogOptions};
use jiff::Timestamp;
use project::{is_active, labels};

use super::follow::{Followers, Output};
use super::printer::Style;
use super::source::ProjectArgs;
use crate::container::logs::tail;
use crate::context::Context;
use crate::failure::Outcome;
use crate::output::age::parse_moment;

/// Show the logs of services, merged in the order of time
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose logs -f --tail 20 web db")]
pub(crate) struct Args {
    /// Follow the output until all containers have exited
    #[arg(short, long, conflicts_with = "until")]
    follow: bool,
    /// Show only this many lines from the end of each container's log
    #[arg(
        short = 'n',
        long,
        value_name = "LINES",
        default_value = "all",
        allow_hyphen_values = true
    )]
    tail: String,
    /// Show logs since a time (2026-01-02T15:04:05Z) or an age (10m)
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Show logs before a time (2026-01-02T15:04:05Z) or an age (10m)
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
    /// Show timestamps
    #[arg(short, long)]
    timestamps: bool,
    /// Show only the container with this number
    #[arg(long, value_name = "NUMBER")]
    index: Option<u64>,
    #[command(flatten)]
    style: Style,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn logs(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let now = Timestamp::now();
    let moment = |text: Option<&String>| text.map(|text| parse_moment(text, now)).transpose();
    let options = LogOptions {
        follow: false,
        tail: tail(&args.tail)?,
        since: moment(args.since.as_ref())?,
        until: moment(args.until.as_ref())?,
    };
    let chosen = |mut containers: Vec<Container>| {
        containers.retain(|one| args.index.is_none_or(|index| labels::number(one) == index));
        containers
    };
    let (opened, containers) = project.replicas(&args.services, context)?;
    let containers = chosen(containers);
    let output = Output::new(&opened.engine, args.style, args.timestamps)?;
    output.print_history(&containers, &options)?;
    if !args.follow {
        return Ok(0);
    }
    let runner = opened.runner();
    thread::scope(|scope| {
        let mut followers = Followers::new(scope, &output, options.since);
        followers.skip_ended(&containers);
        while !output.is_closed() {
            let is_changing = runner.is_locked();
            let containers = chosen(runner.replicas(&args.services)?);
            followers.update(&containers);
            if followers.is_idle() && !is_changing && !containers.iter().any(is_active) {
                return Ok(0);
            }
            output.pause(None);
        }
        Ok(128 + libc::SIGPIPE)
    })
}
