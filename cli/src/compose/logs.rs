//! `minictl compose logs`.

use std::thread;

use engine::{Container, LogOptions};
use project::{is_active, labels};

use super::follow::{Followers, Output};
use super::printer::Style;
use super::source::ProjectArgs;
use crate::container::logs::LogArgs;
use crate::context::Context;
use crate::failure::Outcome;

/// Show the logs of services, merged in the order of time
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose logs -f --tail 20 web db")]
#[command(mut_arg("follow", |follow| {
    follow.help("Follow the output until all containers have exited").conflicts_with("until")
}))]
pub(crate) struct Args {
    #[command(flatten)]
    log: LogArgs,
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
    let options = LogOptions {
        follow: false,
        ..args.log.options()?
    };
    let chosen = |mut containers: Vec<Container>| {
        containers.retain(|one| args.index.is_none_or(|index| labels::number(one) == index));
        containers
    };
    let (opened, containers) = project.replicas(&args.services, context)?;
    let containers = chosen(containers);
    let output = Output::new(&opened.engine, args.style, args.log.timestamps)?;
    output.print_history(&containers, &options)?;
    if !args.log.follow {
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
