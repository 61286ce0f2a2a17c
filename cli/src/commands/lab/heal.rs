//! `minictl lab heal`.

use super::args::LabArgs;
use crate::failure::Outcome;

/// End all network partitions
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl lab heal")]
pub(crate) struct Args {
    #[command(flatten)]
    lab: LabArgs,
}

pub(crate) fn heal(args: Args) -> Outcome {
    args.lab.lab()?.heal()?;
    Ok(0)
}
