//! `minictl system stop-containers`: what the boot unit runs when the host shuts down.

use super::start_containers::report;
use crate::context::Context;
use crate::failure::Outcome;

/// Stop all containers for a shutdown; those with a restart policy start again at the next boot
#[derive(Debug, clap::Args)]
#[command(after_help = "\
mini-containers.service runs this command at shutdown. The tasks of a cluster keep running.

Example: minictl --context default system stop-containers")]
pub(crate) struct Args {}

pub(crate) fn stop(context: &Context) -> Outcome {
    report(context.engine()?.stop_at_shutdown()?)
}
