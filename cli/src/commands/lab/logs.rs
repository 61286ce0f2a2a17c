//! `minictl lab logs`.

use std::io;

use super::args::LabArgs;
use crate::failure::Outcome;

/// Show the log of a node's daemon
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl lab logs -f node1")]
pub(crate) struct Args {
    #[command(flatten)]
    lab: LabArgs,
    /// Follow the output
    #[arg(short, long)]
    follow: bool,
    /// Name of the node
    node: String,
}

pub(crate) fn logs(args: Args) -> Outcome {
    let lab = args.lab.lab()?;
    let node = lab.plan().node(&args.node)?;
    let log = lab.plan().log(&node.name);
    ::lab::copy_log(&log, args.follow, &mut io::stdout().lock())?;
    Ok(0)
}
