//! `minictl import`: a new image from a tar archive of files.

use std::io::Read;
use std::path::PathBuf;

use engine::{Engine, NewImage};

use crate::archive_file;
use crate::context::Context;
use crate::failure::{Failure, Outcome, print};

/// Create an image from a tar archive of a root file system
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl import -c 'CMD [\"sh\"]' rootfs.tar.gz base:1")]
pub(crate) struct Args {
    /// Apply a Dockerfile instruction to the image, such as CMD, ENV, EXPOSE or USER
    #[arg(short, long = "change", value_name = "INSTRUCTION")]
    changes: Vec<String>,
    /// Add a comment to the history of the image
    #[arg(short, long)]
    message: Option<String>,
    /// Set the platform of the image, such as linux/arm64 [default: this host's]
    #[arg(long)]
    platform: Option<String>,
    /// File or URL of the archive, which may be compressed with gzip, zstd, xz or bzip2; - is
    /// standard input
    file: PathBuf,
    /// Name of the new image
    #[arg(value_name = "REPOSITORY[:TAG]")]
    name: Option<String>,
}

pub(crate) fn import(args: Args, context: &Context) -> Outcome {
    let source = args.file.to_string_lossy();
    let shown = dockerfile::without_password(&source);
    let new = NewImage {
        name: args.name,
        author: None,
        message: args
            .message
            .or_else(|| Some(format!("Imported from {shown}"))),
        changes: args.changes,
    };
    archive_file::will_open(Some(&args.file));
    let engine = context.engine()?;
    let input = if source.starts_with("http://") || source.starts_with("https://") {
        download(&engine, &source)?
    } else {
        archive_file::open(Some(&args.file), &engine)?
    };
    let image = engine.import(input, &new, args.platform.as_deref())?;
    print(&format!("{}\n", image.id))?;
    Ok(0)
}

/// The file has no name any more when this returns.
fn download(engine: &Engine, url: &str) -> Result<Box<dyn Read + Send>, Failure> {
    let workspace = engine.build_workspace()?;
    let path = workspace.directory().join("archive");
    builder::download(url, &path).map_err(|error| Failure::of(&error))?;
    Ok(engine::expand_xz_or_bzip2(std::fs::File::open(path)?)?)
}
