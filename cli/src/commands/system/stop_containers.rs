//! `minictl system stop-containers`: what the boot unit runs when the host shuts down.

use model::ShutdownPhase;

use super::shutdown;
use super::start_containers::report;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn stop(invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;

    // The engine also stops the tasks that the managers could not.
    shutdown::enter(ShutdownPhase::Stopping, invocation);
    let stopped = engine.containers().stop_at_shutdown(|container| {
        project::run_stop_hooks(&engine, container, console::warn);
    });
    let is_replicated = shutdown::enter(ShutdownPhase::Finished, invocation);

    let code = report(stopped?)?;
    Ok(if is_replicated { code } else { 1 })
}
