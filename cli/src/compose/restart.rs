//! `minictl compose restart`.

use super::source::{ProjectArgs, Timeout};
use crate::context::Context;
use crate::failure::Outcome;

/// Restart the containers of services; use up to apply changes of the files
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose restart web")]
pub(crate) struct Args {
    /// Don't restart the services that share their namespaces or depend on them with
    /// `restart: true`
    #[arg(long)]
    no_deps: bool,
    #[command(flatten)]
    timeout: Timeout,
    /// Services (default: those of the enabled profiles)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn restart(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let (opened, _) = project.replicas(&args.services, context)?;
    let selection = project.selection(&args.services)?;
    let runner = opened.runner();
    runner.restart(&selection, !args.no_deps, args.timeout.seconds)?;
    runner.check_stop_hooks()?;
    Ok(0)
}
