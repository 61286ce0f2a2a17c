//! `minictl compose start`.

use crate::arguments::compose::lifecycle::StartArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(super) fn start(args: &StartArgs, project: &ProjectSource, invocation: &Invocation) -> Outcome {
    let (opened, _) = project.replicas(&args.services, invocation)?;
    let timeout = super::up::time_limit(args.wait_timeout);
    opened
        .runner()
        .start(&project.selection(&args.services)?, args.wait, timeout)?;
    Ok(0)
}
