//! Writes an archive or another result of a command to a file of this machine.

use std::fs::{self, File};
use std::io::{self, IsTerminal, Write};
use std::path::Path;

use sys::files::{Draft, Durable};

/// Lets `write` write to a path. A regular file is replaced only when it is complete, and only its
/// owner may read it.
pub fn replace<E: From<io::Error>>(
    path: &Path,
    write: impl FnOnce(&mut dyn Write) -> Result<(), E>,
) -> Result<(), E> {
    let failed = |error: io::Error| io::Error::other(format!("write {}: {error}", path.display()));
    sys::root::refuse_link(path).map_err(failed)?;
    if fs::symlink_metadata(path).is_ok_and(|metadata| !metadata.is_file()) {
        return write_through(File::create(path).map_err(failed)?, write);
    }
    let mut draft = Draft::new(path).map_err(failed)?;
    write(&mut *draft)?;
    Ok(draft.publish(Durable::Yes).map_err(failed)?)
}

/// Writes to an open file, unless it is a terminal.
pub fn write_through<E: From<io::Error>>(
    mut file: File,
    write: impl FnOnce(&mut dyn Write) -> Result<(), E>,
) -> Result<(), E> {
    if file.is_terminal() {
        return Err(io::Error::other(
            "refusing to write an archive to a terminal; use --output FILE, or redirect the output",
        )
        .into());
    }
    write(&mut file)
}
