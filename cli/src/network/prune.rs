//! `minictl network prune`: networks that nothing uses.

use engine::PruneSpec;
use jiff::Timestamp;

use crate::context::Context;
use crate::failure::Outcome;
use crate::system::prune::{carry_out, conditions};

/// Remove unused networks
#[derive(Debug, clap::Args)]
#[command(
    after_help = "On a manager, this also removes unused networks of the cluster, except attachable ones.\n\nExample: minictl network prune -f"
)]
pub(crate) struct Args {
    /// Remove only networks that match: until=TIME|AGE (created before), label=KEY[=VALUE] or
    /// label!=KEY[=VALUE]
    #[arg(long = "filter", value_name = "FILTER")]
    filters: Vec<String>,
    /// Don't ask for confirmation
    #[arg(short, long)]
    force: bool,
}

/// Asks for confirmation, removes the networks, and prints what was removed.
pub(crate) fn prune(args: Args, context: &Context) -> Outcome {
    let spec = PruneSpec {
        networks: true,
        conditions: conditions(&args.filters, Timestamp::now())?,
        ..PruneSpec::default()
    };
    let warning = "This will remove all networks not used by at least one container or service.";
    carry_out(&spec, args.force, warning, context)
}
