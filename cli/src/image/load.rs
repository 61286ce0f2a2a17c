//! `minictl load`: reads images from an archive.

use std::path::PathBuf;

use engine::Loaded;

use crate::archive_file;
use crate::context::Context;
use crate::failure::{Outcome, print};
use crate::output::short_id;

/// Load images from a tar archive
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: minictl load -i images.tar.gz

Reads Docker archives and OCI archives, plain or compressed with gzip, zstd, xz or bzip2.")]
pub(crate) struct Args {
    /// Read from this file (default: standard input)
    #[arg(short, long, value_name = "FILE")]
    input: Option<PathBuf>,
    /// Load only images for this platform, such as linux/arm64
    #[arg(long, value_name = "OS/ARCH[/VARIANT]")]
    platform: Option<String>,
    /// Print only which images were loaded
    #[arg(short, long)]
    quiet: bool,
}

pub(crate) fn load(args: &Args, context: &Context) -> Outcome {
    archive_file::will_open(args.input.as_deref());
    let engine = context.engine()?;
    let input = archive_file::open(args.input.as_deref(), &engine)?;
    let mut printed = Ok(());
    engine.load_images(input, args.platform.as_deref(), &mut |loaded| {
        if printed.is_ok() {
            printed = print(&lines(&loaded, args.quiet));
        }
    })?;
    printed.map(|()| 0)
}

/// Scripts read these lines, so they are Docker's.
fn lines(loaded: &Loaded, quiet: bool) -> String {
    match (&loaded.reference, &loaded.replaced) {
        (None, _) => format!("Loaded image ID: {}\n", loaded.id),
        (Some(name), Some(old)) if !quiet => format!(
            "The name {name} was taken from the image {}\nLoaded image: {name}\n",
            short_id(&old.to_string(), false)
        ),
        (Some(name), _) => format!("Loaded image: {name}\n"),
    }
}
