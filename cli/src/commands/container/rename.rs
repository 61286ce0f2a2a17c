//! `minictl rename`: another name for the same container.

use crate::arguments::container::lifecycle::RenameArgs;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn rename(args: RenameArgs, invocation: &Invocation) -> Outcome {
    invocation
        .engine()?
        .containers()
        .rename(&args.container, &args.new_name)?;
    Ok(0)
}
