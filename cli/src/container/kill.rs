//! `minictl kill`: a signal to the first process.

use super::each::at_once;
use crate::context::Context;
use crate::failure::Outcome;

/// Kill running containers, or send them another signal
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl kill -s HUP web")]
pub(crate) struct Args {
    /// Send this signal: KILL, SIGHUP, 15
    #[arg(short, long, value_name = "SIGNAL", default_value = "KILL")]
    signal: String,
    /// Names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    containers: Vec<String>,
}

pub(crate) fn kill(args: Args, context: &Context) -> Outcome {
    at_once(context, "stop", &args.containers, |engine, name| {
        engine.kill(name, Some(&args.signal)).map(|()| true)
    })
}
