//! `minictl export`: the files of a container as a tar archive.

use std::path::PathBuf;

use crate::archive_file;
use crate::context::Context;
use crate::failure::Outcome;

/// Export the files of a container as a tar archive, without its volumes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl export -o web.tar web")]
pub(crate) struct Args {
    /// Write to this file instead of standard output
    #[arg(short, long, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,
    /// Name or ID
    pub(crate) container: String,
}

pub(crate) fn export(args: Args, context: &Context) -> Outcome {
    archive_file::will_write(args.output.as_deref());
    let engine = context.engine()?;
    archive_file::write(args.output.as_deref(), |out| {
        Ok(engine.export(&args.container, out)?)
    })?;
    Ok(0)
}
