//! `minictl network prune`: networks that nothing uses.

use engine::PruneSpec;
use jiff::ZonedDateTime;

use crate::arguments::network::PruneArgs;
use crate::commands::system::prune::{carry_out, conditions};
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Asks for confirmation, removes the networks, and prints what was removed.
pub(crate) fn prune(args: PruneArgs, invocation: &Invocation) -> Outcome {
    let spec = PruneSpec {
        networks: true,
        conditions: conditions(&args.filters, &ZonedDateTime::now())?,
        ..PruneSpec::default()
    };
    let warning = "This will remove all networks not used by at least one container or service.";
    carry_out(&spec, args.force, warning, invocation)
}
