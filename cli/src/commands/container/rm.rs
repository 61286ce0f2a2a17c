//! `minictl rm`: containers and their writable layers go.

use super::each::at_once;
use super::stop::warn_of_task;
use crate::arguments::container::lifecycle::RmArgs;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn remove(args: RmArgs, invocation: &Invocation) -> Outcome {
    at_once(invocation, "rm", &args.containers, |engine, name| {
        if args.force {
            warn_of_task(engine, name);
        }
        match engine.containers().remove(name, args.force, args.volumes) {
            Err(error) if args.force && error.kind() == engine::ErrorKind::NotFound => Ok(false),
            other => other.map(|()| true),
        }
    })
}
