//! `minictl system start-containers`: what the boot unit runs when the host starts.

use crate::context::Context;
use crate::failure::{Failure, Outcome, print, print_error};

/// Start the containers whose restart policy asks for it after a boot
#[derive(Debug, clap::Args)]
#[command(after_help = "\
mini-containers.service runs this command at boot. Without systemd, let your init system run it.

Example: minictl --context default system start-containers")]
pub(crate) struct Args {}

pub(crate) fn start(context: &Context) -> Outcome {
    report(context.engine()?.start_at_boot()?)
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
