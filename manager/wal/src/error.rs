//! Errors of the log.

use std::io;

/// An error of the log.
#[derive(Debug, thiserror::Error)]
pub enum WalError {
    /// An I/O error.
    #[error("{action} {name}: {source}")]
    Io {
        /// What was being done.
        action: &'static str,
        /// The file.
        name: String,
        /// The cause.
        source: io::Error,
    },
    /// Data that was synced is damaged.
    #[error(
        "the log is damaged: {segment} at byte {offset}: {reason}; nothing was changed; restore this manager from a backup, or, if other managers work, remove it from the cluster and let it join again"
    )]
    Corrupt {
        /// The file.
        segment: String,
        /// The offset of the damage in the file.
        offset: u64,
        /// The symptom.
        reason: String,
    },
    /// Encrypted with another key.
    #[error(
        "the log {segment} does not open with this manager's key: the key file belongs to another manager or to another time"
    )]
    WrongKey {
        /// The file.
        segment: String,
    },
    /// Another process uses the directory.
    #[error("the log in {directory} is in use by another process")]
    InUse {
        /// The directory.
        directory: String,
    },
    /// An earlier write or sync failed.
    #[error("the log is closed since a write failed ({0}); it has to be opened again")]
    Poisoned(String),
    /// The positions are not consecutive.
    #[error("entry {found} can't follow entry {last}")]
    Gap {
        /// The position of the last entry.
        last: u64,
        /// The position after it.
        found: u64,
    },
    /// The data is too long for a record.
    #[error(
        "an entry, a vote or a marker of {bytes} bytes is too long for the log: it takes {limit}"
    )]
    TooLong {
        /// The length in bytes.
        bytes: usize,
        /// The maximum length.
        limit: usize,
    },
}

impl WalError {
    pub(crate) fn io(action: &'static str, name: &str) -> impl FnOnce(io::Error) -> WalError {
        let name = name.to_owned();
        move |source| WalError::Io {
            action,
            name,
            source,
        }
    }
}
