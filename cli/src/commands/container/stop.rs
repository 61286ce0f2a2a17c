//! `minictl stop`: the stop signal, then SIGKILL when the time is over.

use engine::Engine;
use spec::stop::Loss;

use super::each::at_once;
use crate::arguments::container::lifecycle::StopArgs;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn stop(args: StopArgs, invocation: &Invocation) -> Outcome {
    at_once(invocation, "stop", &args.containers, |engine, name| {
        let losses = engine.containers().stop(name, args.time)?;
        warn_of_losses(engine, name, &losses);
        Ok(true)
    })
}

/// Reports what a stop has cut short, if the container has a compose file in which to change that.
/// Other containers are stopped as silently as in Docker.
pub(super) fn warn_of_losses(engine: &Engine, name: &str, losses: &[Loss]) {
    for loss in losses {
        let container = engine.containers().get(name);
        if container.is_ok_and(|container| container.own_label(project::labels::PROJECT).is_some())
        {
            console::warn(&format!("{name} {loss}"));
        }
    }
}
