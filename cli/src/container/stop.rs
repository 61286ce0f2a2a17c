//! `minictl stop`: the stop signal, then SIGKILL when the time is over.

use super::each::at_once;
use crate::context::Context;
use crate::failure::Outcome;

/// Stop running containers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl stop -t 30 db")]
pub(crate) struct Args {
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

pub(crate) fn stop(args: Args, context: &Context) -> Outcome {
    at_once(context, "stop", &args.containers, |engine, name| {
        engine.stop(name, args.time).map(|()| true)
    })
}
