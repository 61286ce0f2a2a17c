//! `minictl stop`: the stop signal, then SIGKILL when the time is over.

use engine::Engine;
use safeguards::stop::Loss;

use super::each::at_once;
use crate::arguments::container::lifecycle::StopArgs;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn stop(args: StopArgs, invocation: &Invocation) -> Outcome {
    at_once(invocation, "stop", &args.containers, |engine, name| {
        warn_of_task(engine, name);
        let loss = engine.containers().stop(name, args.time)?;
        warn_of_loss(engine, name, loss);
        Ok(true)
    })
}

/// Warns that the managers may replace a running container of a stack, and says how it stays down.
pub(super) fn warn_of_task(engine: &Engine, name: &str) {
    let Ok(container) = engine.containers().get(name) else {
        return;
    };
    let label = |label| container.own_label(label);
    let (Some(stack), Some(service)) =
        (label(model::STACK_LABEL), label(engine::SERVICE_NAME_LABEL))
    else {
        return;
    };

    if container.is_alive() && !project::labels::is_one_off(&container) {
        console::warn(&format!(
            "{name} is a task of stack {stack}, which may start it again; `minictl compose -p {stack} stop {}` keeps it stopped",
            model::short_name(stack, service)
        ));
    }
}

/// Reports what a stop has cut short, if the container has a compose file in which to change that.
/// Other containers are stopped as silently as in Docker.
pub(super) fn warn_of_loss(engine: &Engine, name: &str, loss: Option<Loss>) {
    if let Some(loss) = loss {
        let container = engine.containers().get(name);
        if container.is_ok_and(|container| container.own_label(project::labels::PROJECT).is_some())
        {
            console::warn(&format!("{name} {loss}"));
        }
    }
}
