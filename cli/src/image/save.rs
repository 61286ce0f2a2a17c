//! `minictl save`: writes images to an archive.

use std::path::PathBuf;

use crate::archive_file;
use crate::context::Context;
use crate::failure::Outcome;

/// Save images to a tar archive
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl save -o images.tar web:2 redis:7
  minictl save web:2 | ssh node2 minictl load

The archive is both a Docker archive and an OCI archive. Its layers are compressed.")]
pub(crate) struct Args {
    /// Write to this file (default: standard output)
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Names or IDs; a name without a tag means all its tags
    #[arg(required = true, value_name = "IMAGE")]
    images: Vec<String>,
}

pub(crate) fn save(args: &Args, context: &Context) -> Outcome {
    archive_file::will_write(args.output.as_deref());
    let engine = context.engine()?;
    let mut images = Vec::new();
    for name in &args.images {
        images.extend(engine.images_to_save(name)?);
    }
    archive_file::write(args.output.as_deref(), |output| {
        Ok(engine.save_images(&images, output)?)
    })?;
    Ok(0)
}
