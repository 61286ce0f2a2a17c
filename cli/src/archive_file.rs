//! Where a verb reads or writes a tar archive: a file, or standard input or output, but never a
//! terminal.

use std::fs::{self, File};
use std::io::{self, IsTerminal, Read, Write};
use std::os::fd::AsFd;
use std::path::Path;

use sys::files::{Draft, Durable};

use crate::failure::Failure;

/// Lets `write` write an archive to `path`, or to standard output without one or with `-`. A
/// regular file is replaced only when the archive is complete, and only its owner may read it.
pub(crate) fn write(
    path: Option<&Path>,
    write: impl FnOnce(&mut dyn Write) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let Some(path) = path.filter(|path| *path != Path::new("-")) else {
        return write_through(io::stdout().as_fd().try_clone_to_owned()?.into(), write);
    };
    let failed = |error: io::Error| Failure::new(format!("write {}: {error}", path.display()));
    if fs::symlink_metadata(path).is_ok_and(|metadata| !metadata.is_file()) {
        return write_through(File::create(path).map_err(failed)?, write);
    }
    let mut draft = Draft::new(path).map_err(failed)?;
    write(&mut *draft)?;
    draft.publish(Durable::Yes).map_err(failed)
}

fn write_through(
    mut file: File,
    write: impl FnOnce(&mut dyn Write) -> Result<(), Failure>,
) -> Result<(), Failure> {
    if file.is_terminal() {
        return Err(Failure::new(
            "refusing to write an archive to a terminal; use --output FILE, or redirect the output",
        ));
    }
    write(&mut file)
}

/// Opens the archive at `path`, or standard input without one or with `-`. One that is compressed
/// with xz or bzip2 is expanded.
pub(crate) fn open(path: Option<&Path>) -> Result<Box<dyn Read + Send>, Failure> {
    let path = path.filter(|path| *path != Path::new("-"));
    let name = path.unwrap_or(Path::new("standard input"));
    let failed = |error: io::Error| Failure::new(format!("read {}: {error}", name.display()));
    let file = match path {
        Some(path) => File::open(path).map_err(failed)?,
        None => io::stdin().as_fd().try_clone_to_owned()?.into(),
    };
    if file.is_terminal() {
        return Err(Failure::new(
            "refusing to read an archive from a terminal; name a file, or redirect the input",
        ));
    }
    engine::expand_xz_or_bzip2(file).map_err(failed)
}
