//! `minictl compose export`.

use crate::arguments::compose::containers::ExportArgs;
use crate::commands::compose::source::ProjectSource;
use crate::commands::container::export;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(super) fn export(
    mut args: ExportArgs,
    project: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let (_, container) = project.container(&args.plain.container, args.index, invocation)?;
    args.plain.container = container.record.id;
    export::export(args.plain, invocation)
}
