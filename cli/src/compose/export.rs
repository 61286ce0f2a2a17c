//! `minictl compose export`.

use super::source::{ProjectArgs, for_service};
use crate::container::export;
use crate::context::Context;
use crate::failure::Outcome;

/// Export the files of a container of a service as a tar archive, without its volumes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose export -o web.tar web")]
#[command(mut_args(for_service))]
#[group(skip)]
pub(crate) struct Args {
    #[command(flatten)]
    plain: export::Args,
    /// Use the container with this number (default: the first that runs)
    #[arg(long, value_name = "NUMBER")]
    index: Option<u64>,
}

pub(super) fn export(mut args: Args, project: &ProjectArgs, context: &Context) -> Outcome {
    crate::archive_file::will_write(args.plain.output.as_deref());
    let (_, container) = project.container(&args.plain.container, args.index, context)?;
    args.plain.container = container.record.id;
    export::export(args.plain, context)
}
