//! `minictl lab down`.

use super::args::LabArgs;
use crate::failure::{Outcome, print};

/// Remove a lab and everything in it
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl lab down --name other")]
pub(crate) struct Args {
    #[command(flatten)]
    lab: LabArgs,
}

/// Takes it down, in whatever state it is, and prints its name.
pub(crate) fn down(args: Args) -> Outcome {
    args.lab.labs()?.down(&args.lab.name)?;
    print(&format!("{}\n", args.lab.name))?;
    Ok(0)
}
