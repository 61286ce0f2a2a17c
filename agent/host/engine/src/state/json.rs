//! JSON files, replaced atomically.

use std::fs;
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;
use sys::files::{self, Durable, if_there};

use crate::error::{Error, Result};

/// Reads a file; `None` if it doesn't exist.
pub(crate) fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>> {
    let Some(bytes) = if_there(fs::read(path)).map_err(Error::io("read", path))? else {
        return Ok(None);
    };
    let value = serde_json::from_slice(&bytes).map_err(|source| Error::Damaged {
        path: path.to_owned(),
        source,
    })?;
    Ok(Some(value))
}

/// Reads a text file; `None` if it doesn't exist.
pub(crate) fn read_text(path: &Path) -> Result<Option<String>> {
    let bytes = if_there(fs::read(path)).map_err(Error::io("read", path))?;
    Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

/// Writes a value in one step.
pub(crate) fn write<T: Serialize>(path: &Path, value: &T, durable: Durable) -> Result<()> {
    let bytes = serde_json::to_vec(value).map_err(|source| Error::Damaged {
        path: path.to_owned(),
        source,
    })?;
    write_bytes(path, &bytes, durable)
}

/// Replaces a file atomically. Only the owner may read it: it may contain passwords.
pub(crate) fn write_bytes(path: &Path, bytes: &[u8], durable: Durable) -> Result<()> {
    files::replace(path, bytes, durable).map_err(Error::io("write", path))
}

/// Makes the creation, renaming or removal of `path` survive a power failure.
pub(crate) fn sync_parent(path: &Path) -> Result<()> {
    files::sync_parent(path).map_err(Error::io("sync the directory of", path))
}

/// Removes a file that may be missing.
pub(crate) fn remove(path: &Path) -> Result<()> {
    files::remove(path).map_err(Error::io("remove", path))
}

/// Removes a directory and its content, if it exists.
pub(crate) fn remove_tree(path: &Path) -> Result<()> {
    files::remove_tree(path).map_err(Error::io("remove", path))
}

/// The names in a directory, sorted; none when it is missing.
pub(crate) fn names(path: &Path) -> Result<Vec<String>> {
    files::names(path).map_err(Error::io("read", path))
}

/// Whether a file exists. Unlike [`Path::exists`], this does not take an error for a no.
pub(crate) fn exists(path: &Path) -> Result<bool> {
    path.try_exists().map_err(Error::io("look for", path))
}

/// Returns when a file was last written; `None` if it doesn't exist.
pub(crate) fn modified(path: &Path) -> Result<Option<jiff::Timestamp>> {
    let time = fs::metadata(path)
        .and_then(|metadata| metadata.modified())
        .and_then(|time| time.try_into().map_err(std::io::Error::other));
    if_there(time).map_err(Error::io("look up", path))
}
