//! `minictl compose commit`.

use crate::arguments::compose::containers::CommitArgs;
use crate::commands::compose::source::ProjectSource;
use crate::commands::container::commit;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(super) fn commit(
    mut args: CommitArgs,
    project: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let (_, container) = project.container(&args.plain.container, args.index, invocation)?;
    args.plain.container = container.record.id;
    commit::commit(args.plain, invocation)
}
