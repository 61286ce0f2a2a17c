//! `minictl volume prune`: volumes that nothing uses.

use engine::PruneSpec;
use jiff::ZonedDateTime;

use crate::arguments::volume::local::PruneArgs;
use crate::commands::system::prune::carry_out;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;
use crate::output::filter;

/// Asks for confirmation, removes the volumes, and prints what was removed.
pub(crate) fn prune(args: PruneArgs, invocation: &Invocation) -> Outcome {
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
        conditions: engine::PruneCondition::parse_all(&filters, &ZonedDateTime::now())?,
        ..PruneSpec::default()
    };
    let which = if all { "volumes" } else { "anonymous volumes" };
    carry_out(
        &spec,
        args.force,
        &format!("This will remove all {which} not used by at least one container."),
        invocation,
    )
}
