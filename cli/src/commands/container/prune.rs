//! `minictl container prune`: containers that don't run.

use engine::PruneSpec;
use jiff::ZonedDateTime;

use crate::arguments::container::lifecycle::PruneArgs;
use crate::commands::system::prune::{carry_out, conditions};
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Asks for confirmation, removes the containers, and prints what was removed.
pub(crate) fn prune(args: PruneArgs, invocation: &Invocation) -> Outcome {
    let spec = PruneSpec {
        containers: true,
        conditions: conditions(&args.filters, &ZonedDateTime::now())?,
        ..PruneSpec::default()
    };
    carry_out(
        &spec,
        args.force,
        "This will remove all stopped containers.",
        invocation,
    )
}
