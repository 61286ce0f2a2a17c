//! `minictl internal manual`: the manual pages, as the package has them.

use std::path::PathBuf;

use clap::CommandFactory;

use crate::command_line::CommandLine;
use crate::failure::{Failure, Outcome};

/// Write a manual page for each verb
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Directory to write to
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

pub(crate) fn manual(args: &Args) -> Outcome {
    clap_mangen::generate_to(CommandLine::command(), &args.directory).map_err(|error| {
        Failure::new(format!(
            "write manual pages to {}: {error}",
            args.directory.display()
        ))
    })?;
    Ok(0)
}
