//! `minictl system start-containers`: what the boot unit runs when the host starts.

use console::print_error;
use model::ShutdownPhase;

use super::shutdown;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn start(invocation: &Invocation) -> Outcome {
    let started = invocation.engine()?.containers().start_at_boot();
    // The daemon has outlived the last shutdown if only this unit was restarted.
    shutdown::enter(ShutdownPhase::Running, invocation);
    report(started?)
}

/// Prints the name of each container, or its error. The exit code is 1 if there was an error.
pub(super) fn report(results: Vec<(String, engine::Result<()>)>) -> Outcome {
    let mut code = 0;
    for (name, result) in results {
        match result {
            Ok(()) => print(&format!("{name}\n"))?,
            Err(error) => {
                print_error(&format!("{name}: {}", Failure::from(error).into_message()));
                code = 1;
            }
        }
    }
    Ok(code)
}
