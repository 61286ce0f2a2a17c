//! `minictl compose attach`.

use super::source::{ProjectArgs, for_service};
use crate::container::attach;
use crate::context::Context;
use crate::failure::Outcome;

/// Attach this terminal to a running container of a service
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose attach web")]
#[command(mut_args(for_service))]
#[group(skip)]
pub(crate) struct Args {
    #[command(flatten)]
    plain: attach::Args,
    /// Use the container with this number (default: the first that runs)
    #[arg(long, value_name = "NUMBER")]
    index: Option<u64>,
}

pub(super) fn attach(mut args: Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let (_, container) = project.running(&args.plain.container, args.index, context)?;
    args.plain.container = container.record.id;
    attach::attach(args.plain, context)
}
