//! `minictl compose kill`.

use project::{Event, is_active};

use super::source::{ProjectArgs, report};
use crate::context::Context;
use crate::failure::{Outcome, for_each};

/// Kill the containers of services, or send them another signal
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose kill -s HUP proxy")]
pub(crate) struct Args {
    /// Send this signal (default: KILL)
    #[arg(short, long, value_name = "SIGNAL")]
    signal: Option<String>,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn kill(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let (opened, containers) = project.replicas(&args.services, context)?;
    let active = containers.iter().filter(|one| is_active(one));
    let names: Vec<String> = active.map(|one| one.name().to_owned()).collect();
    for_each(&names, |name| {
        opened.engine.kill(name, args.signal.as_deref())?;
        let text = if args.signal.is_some() {
            "Signalled"
        } else {
            "Killed"
        };
        report(Event::Progress {
            kind: "Container",
            name,
            text,
        });
        Ok(())
    })
}
