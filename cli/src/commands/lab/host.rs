//! `minictl internal lab-host`: the process that a host's namespaces live by.

use std::ffi::OsString;

use crate::failure::Outcome;

/// Hold the namespaces of one lab host, and run its daemon
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Settings, as `lab up` passes them
    #[arg(required = true)]
    words: Vec<OsString>,
}

/// Holds until it is killed.
pub(crate) fn hold(args: Args) -> Outcome {
    // A lab outlives the script that makes it, and its hosts are as busy as real ones.
    engine::reset_inherited();
    ::lab::serve_host(&args.words)?;
    Ok(0)
}
