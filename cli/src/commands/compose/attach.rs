//! `minictl compose attach`.

use crate::arguments::compose::containers::AttachArgs;
use crate::commands::compose::source::ProjectSource;
use crate::commands::container::attach;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(super) fn attach(
    mut args: AttachArgs,
    project: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let (_, container) = project.running(&args.plain.container, args.index, invocation)?;
    args.plain.container = container.record.id;
    attach::attach(args.plain, invocation)
}
