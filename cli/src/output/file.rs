//! Writes an archive or another result of a command to a file of this machine.

use std::fs::{self, File};
use std::io::{self, IsTerminal, Write};
use std::path::Path;

use sys::files::{Draft, Durable};

use crate::failure::Failure;

/// A regular file is replaced only when it is complete, and only its owner may read it.
pub(crate) fn replace(
    path: &Path,
    write: impl FnOnce(&mut dyn Write) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let failed = |error: io::Error| Failure::new(format!("write {}: {error}", path.display()));
    sys::root::refuse_link(path).map_err(failed)?;
    if fs::symlink_metadata(path).is_ok_and(|metadata| !metadata.is_file()) {
        return write_through(File::create(path).map_err(failed)?, write);
    }
    let mut draft = Draft::new(path).map_err(failed)?;
    write(&mut *draft)?;
    draft.publish(Durable::Yes).map_err(failed)
}

/// Writes to an open file, unless it is a terminal.
pub(crate) fn write_through(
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
