//! `minictl restart`: stop, then start.

use super::suggest::explain;
use crate::context::Context;
use crate::failure::{Outcome, for_each, print};

/// Restart containers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl restart web")]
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
    time: Option<i64>,
    /// Names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    containers: Vec<String>,
}

pub(crate) fn restart(args: Args, context: &Context) -> Outcome {
    let engine = context.engine()?;
    for_each(&args.containers, |name| {
        engine
            .restart(name, None, args.time)
            .map_err(explain(context, "restart", name))?;
        print(&format!("{name}\n"))
    })
}
