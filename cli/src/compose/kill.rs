//! `minictl compose kill`.

use project::{Verb, is_active};

use super::source::{ProjectArgs, change_each};
use crate::context::Context;
use crate::failure::Outcome;

/// Kill the containers of services, or send them another signal
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose kill -s HUP proxy")]
pub(crate) struct Args {
    /// Send this signal (default: KILL)
    #[arg(short, long, value_name = "SIGNAL")]
    signal: Option<String>,
    /// Also kill containers of services that are not in the files, or not enabled
    #[arg(long)]
    remove_orphans: bool,
    /// Services (default: those of the enabled profiles)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn kill(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let opened = project.open(context)?;
    let mut selection = project.selection(&args.services)?;
    selection.orphans |= args.remove_orphans;
    let mut containers = opened.runner().select(Verb::Kill, &selection)?;
    containers.retain(is_active);
    if project.dry_run {
        return change_each(&containers, "Would be signalled", |_| Ok(()));
    }
    let signal = args.signal.as_deref();
    let text = signal.map_or("Killed", |_| "Signalled");
    change_each(&containers, text, |name| opened.engine.kill(name, signal))
}
