//! `minictl system stop-containers`: what the boot unit runs when the host shuts down.

use super::start_containers::report;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn stop(invocation: &Invocation) -> Outcome {
    report(invocation.engine()?.containers().stop_at_shutdown()?)
}
