//! What can go wrong on the store's side of the crate.

use std::io;
use std::path::Path;

/// An error of the store, of unpacking, or of a snapshot. The cause stays in `source`.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The kernel refused an operation on a file.
    #[error("{operation} {object}")]
    Io {
        /// The operation that was tried.
        operation: &'static str,
        /// The path, or what stands for one.
        object: String,
        /// The kernel's answer.
        source: io::Error,
    },
    /// A layer's archive can't be accepted: damaged, hostile, or beyond a cap.
    #[error("layer entry {entry:?}: {reason}")]
    Entry {
        /// The name in the archive.
        entry: String,
        /// Why it is refused.
        reason: String,
    },
    /// A layer's stream can't be decompressed or read as an archive.
    #[error("read layer: {reason}")]
    Stream {
        /// What is wrong with it.
        reason: String,
    },
    /// Bytes are not what their descriptor says.
    #[error("{object}: expected {expected}, got {actual}")]
    Mismatch {
        /// The object that was checked.
        object: String,
        /// The promised digest or size.
        expected: String,
        /// The actual digest or size.
        actual: String,
    },
    /// Something that has to be in the store is not.
    #[error("{object} not found on this host")]
    Missing {
        /// The object that is missing.
        object: String,
    },
    /// A stored document can't be understood.
    #[error("{object} is malformed: {reason}")]
    Malformed {
        /// The document that is malformed.
        object: String,
        /// The reason why the document is malformed.
        reason: String,
    },
    /// A short id that fits several images.
    #[error("image ID {prefix} is ambiguous: it matches {fits}")]
    Ambiguous {
        /// What was asked for.
        prefix: String,
        /// The ids that fit, comma separated.
        fits: String,
    },
    /// An image that containers still use.
    #[error("image {image} is in use by container {container}")]
    InUse {
        /// The image's name or id.
        image: String,
        /// One of the containers that use the image.
        container: String,
    },
    /// The record of a container's snapshot is damaged, so any image may be in use.
    #[error(
        "can't tell which image container {container:.12} uses, because its snapshot is damaged; remove the container, then prune images"
    )]
    DamagedSnapshot {
        /// The ID of the container.
        container: String,
    },
    /// More layers than the kernel's overlay file system takes.
    #[error("the image has {count} layers, but overlayfs supports at most {limit}")]
    TooManyLayers {
        /// Layers of the image.
        count: usize,
        /// What the kernel takes.
        limit: usize,
    },
}

/// The store's results.
pub type StoreResult<T> = Result<T, StoreError>;

impl StoreError {
    /// The disk, or the user's share of it, is full.
    pub fn is_no_space(&self) -> bool {
        matches!(self, StoreError::Io { source, .. } if matches!(source.raw_os_error(), Some(libc::ENOSPC | libc::EDQUOT)))
    }

    /// The content is at fault, not this machine: trying again gives the same answer.
    pub fn is_invalid_content(&self) -> bool {
        matches!(
            self,
            StoreError::Entry { .. }
                | StoreError::Stream { .. }
                | StoreError::Mismatch { .. }
                | StoreError::TooManyLayers { .. }
        )
    }

    /// Returns a function for `map_err` that adds the operation and a path to an I/O error.
    pub(crate) fn io<E: Into<io::Error>>(
        operation: &'static str,
        path: &Path,
    ) -> impl FnOnce(E) -> StoreError {
        let object = path.display().to_string();
        move |source| StoreError::Io {
            operation,
            object,
            source: source.into(),
        }
    }

    pub(crate) fn malformed(object: impl ToString, reason: impl ToString) -> StoreError {
        StoreError::Malformed {
            object: object.to_string(),
            reason: reason.to_string(),
        }
    }
}
