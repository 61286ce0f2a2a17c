//! `minictl compose logs`.

use std::thread;

use engine::{Container, LogOptions};
use project::{is_active, labels};

use super::follow::{Followers, Output};
use crate::arguments::compose::information::LogsArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(super) fn logs(args: &LogsArgs, project: &ProjectSource, invocation: &Invocation) -> Outcome {
    let options = LogOptions {
        follow: false,
        ..args.log.options()?
    };
    let chosen = |mut containers: Vec<Container>| {
        containers.retain(|one| args.index.is_none_or(|index| labels::number(one) == index));
        containers
    };
    let (opened, containers) = project.replicas(&args.services, invocation)?;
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
