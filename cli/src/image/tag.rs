//! `minictl tag`: gives an image another name.

use crate::context::Context;
use crate::failure::Outcome;

/// Give an image another name
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl tag web:2 registry.example.com/team/web:2")]
pub(crate) struct Args {
    /// Name or ID of the image
    #[arg(value_name = "SOURCE")]
    source: String,
    /// New name: [HOST[:PORT]/]NAME[:TAG]
    #[arg(value_name = "TARGET")]
    target: String,
}

pub(crate) fn tag(args: &Args, context: &Context) -> Outcome {
    context.engine()?.tag_image(&args.source, &args.target)?;
    Ok(0)
}
