//! `minictl import`: a new image from a tar archive of files.

use std::io::Read;

use engine::{Engine, NewImage};

use crate::archive_file;
use crate::arguments::image::store::ImportArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn import(args: ImportArgs, invocation: &Invocation) -> Outcome {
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
    let engine = invocation.engine()?;
    let input = if source.starts_with("http://") || source.starts_with("https://") {
        download(&engine, &source)?
    } else {
        archive_file::open(Some(&args.file), &engine, &invocation.caller)?
    };
    let image = engine
        .images()
        .import(input, &new, args.platform.as_deref())?;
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
