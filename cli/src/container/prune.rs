//! `minictl container prune`: containers that don't run.

use engine::PruneSpec;
use jiff::Timestamp;

use crate::context::Context;
use crate::failure::Outcome;
use crate::system::prune::{carry_out, conditions};

/// Remove all stopped containers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl container prune -f")]
pub(crate) struct Args {
    /// Remove only containers that match: until=TIME|AGE (created before), label=KEY[=VALUE] or
    /// label!=KEY[=VALUE]
    #[arg(long = "filter", value_name = "FILTER")]
    filters: Vec<String>,
    /// Don't ask for confirmation
    #[arg(short, long)]
    force: bool,
}

/// Asks for confirmation, removes the containers, and prints what was removed.
pub(crate) fn prune(args: Args, context: &Context) -> Outcome {
    let spec = PruneSpec {
        containers: true,
        conditions: conditions(&args.filters, Timestamp::now())?,
        ..PruneSpec::default()
    };
    carry_out(
        &spec,
        args.force,
        "This will remove all stopped containers.",
        context,
    )
}
