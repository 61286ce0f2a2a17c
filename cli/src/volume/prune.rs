//! `minictl volume prune`: volumes that nothing uses.

use engine::PruneSpec;
use jiff::Timestamp;

use crate::context::Context;
use crate::failure::{Failure, Outcome};
use crate::output::filter;
use crate::system::prune::carry_out;

/// Remove unused anonymous volumes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume prune -f")]
pub(crate) struct Args {
    /// Remove all unused volumes, not only anonymous ones
    #[arg(short, long)]
    all: bool,
    /// Remove only volumes that match: label=KEY[=VALUE] or label!=KEY[=VALUE]
    #[arg(long = "filter", value_name = "FILTER")]
    filters: Vec<String>,
    /// Don't ask for confirmation
    #[arg(short, long)]
    force: bool,
}

/// Asks for confirmation, removes the volumes, and prints what was removed.
pub(crate) fn prune(args: Args, context: &Context) -> Outcome {
    let filters = filter::parse_all(&args.filters, &["label", "label!", "all"])?;
    let all = match filter::switch(&filters, "all")? {
        Some(_) if args.all => {
            return Err(Failure::new("use either --all or --filter all, not both"));
        }
        all => all.unwrap_or(args.all),
    };
    let spec = PruneSpec {
        volumes: true,
        all_volumes: all,
        conditions: engine::PruneCondition::parse_all(&filters, Timestamp::now())?,
        ..PruneSpec::default()
    };
    let which = if all { "volumes" } else { "anonymous volumes" };
    carry_out(
        &spec,
        args.force,
        &format!("This will remove all {which} not used by at least one container."),
        context,
    )
}
