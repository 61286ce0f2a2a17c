//! `minictl compose commit`.

use super::source::{ProjectArgs, for_service};
use crate::container::commit;
use crate::context::Context;
use crate::failure::Outcome;

/// Create an image from a container of a service, without its volumes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose commit web web:debug")]
#[command(mut_args(for_service))]
#[group(skip)]
pub(crate) struct Args {
    #[command(flatten)]
    plain: commit::Args,
    /// Use the container with this number (default: the first that runs)
    #[arg(long, value_name = "NUMBER")]
    index: Option<u64>,
}

pub(super) fn commit(mut args: Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let (_, container) = project.container(&args.plain.container, args.index, context)?;
    args.plain.container = container.record.id;
    commit::commit(args.plain, context)
}
