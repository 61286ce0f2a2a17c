//! Where a verb reads or writes a tar archive: a file, or standard input or output, but never a
//! terminal.

use std::fs::File;
use std::io::{self, IsTerminal, Read, Seek, Write};
use std::os::fd::AsFd;
use std::path::Path;

use console::file;
use engine::Engine;
use remote::tree::Listing;
use remote::{Caller, archive};

use crate::failure::Failure;
use crate::invocation::Invocation;

/// Lets `write` write an archive to `path`, or to standard output without one or with `-`. A
/// regular file is replaced only when the archive is complete, and only its owner may read it.
pub(crate) fn write(
    path: Option<&Path>,
    caller: &Caller,
    write: impl FnOnce(&mut dyn Write) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let Some(path) = path.filter(|path| *path != Path::new("-")) else {
        return file::write_through(io::stdout().as_fd().try_clone_to_owned()?.into(), write);
    };
    caller.replace(path, write)
}

/// Opens the archive at `path`, or standard input without one or with `-`. One that is compressed
/// with xz or bzip2 is expanded.
pub(crate) fn open(
    path: Option<&Path>,
    engine: &Engine,
    caller: &Caller,
) -> Result<Box<dyn Read + Send>, Failure> {
    let path = path.filter(|path| *path != Path::new("-"));
    let name = path.unwrap_or(Path::new("standard input"));
    let failed = |error: io::Error| Failure::new(format!("read {}: {error}", name.display()));
    let file = match path {
        Some(path) if let Some(link) = caller.link() => {
            let workspace = engine.build_workspace()?;
            let copy = workspace.directory().join("archive");
            link.fetch(path, Vec::new(), &copy)?;
            File::open(copy).map_err(failed)?
        }
        Some(path) => File::open(path).map_err(failed)?,
        None => {
            caller.open_input(false)?;
            io::stdin().as_fd().try_clone_to_owned()?.into()
        }
    };
    if file.is_terminal() {
        return Err(Failure::new(
            "refusing to read an archive from a terminal; name a file, or redirect the input",
        ));
    }
    engine::expand_xz_or_bzip2(file).map_err(failed)
}

/// Opens the archive on standard input. One from another machine is received completely first,
/// because a lost connection kills this command, which would leave half a file in a container.
pub(crate) fn complete_input(
    engine: &Engine,
    caller: &Caller,
) -> Result<Box<dyn Read + Send>, Failure> {
    let mut input = open(None, engine, caller)?;
    if caller.link().is_none() {
        return Ok(input);
    }
    let mut copy = tempfile::tempfile_in(engine.build_workspace()?.directory())?;
    io::copy(&mut input, &mut copy).map_err(|error| format!("receive the archive: {error}"))?;
    copy.rewind()?;
    Ok(Box::new(copy))
}

/// Returns a temporary archive of the caller's file or directory, which has this `listing`. `name`
/// is its name in the archive; if that is empty, the archive has the content of a directory.
pub(crate) fn pack(
    source: &Path,
    listing: &Listing,
    name: &Path,
    invocation: &Invocation,
) -> Result<File, Failure> {
    let file = tempfile::tempfile()?;
    match invocation.caller.link() {
        Some(link) => {
            let engine = invocation.engine()?;
            let workspace = engine.build_workspace()?;
            let copy = workspace.directory().join("copy");
            link.update(source, listing, &copy)?;
            archive::write_tree(&copy, listing, name, &file)?;
        }
        None => archive::write_tree(source, listing, name, &file)?,
    }
    Ok(file)
}
