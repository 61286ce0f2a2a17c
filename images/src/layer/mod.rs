//! Converts between tar archives and directories: unpacks layers for overlayfs, writes new ones,
//! and copies files.
//!
//! [`unpack()`] writes the entries of a layer to a staging directory while they are downloaded. It
//! does not need the layers below, so all layers of an image can be unpacked at once. `finalise`
//! does the rest when the image is committed: whiteouts, hard links to files of lower layers, and
//! directories that the archive has no entry for.
//!
//! `upper` is the way back, from a writable layer to an archive. [`write_tar`] and [`Extractor`]
//! use the same parts for plain trees.
//!
//! Invariant: no name, link, device or attribute in an archive can affect anything outside the
//! staging directory.

mod archive;
mod attributes;
mod external;
mod extract;
mod finalise;
#[cfg(any(test, feature = "fuzz"))]
pub(crate) mod fuzz;
mod gzip;
mod lower;
mod pack;
mod path;
mod pax;
mod spool;
mod stream;
#[cfg(test)]
mod tests;
mod tree;
mod unpack;
mod upper;
mod walk;

use std::io::Read;

pub use attributes::IdShift;
pub use external::expand_xz_or_bzip2;
pub use extract::{Extractor, Owner};
pub(crate) use finalise::finalise;
pub(crate) use gzip::{GzipWriter, ParallelGzip, is_our_gzip};
pub(crate) use lower::Lower;
pub use pack::{write_tar, write_tar_of};
pub(crate) use spool::{SpooledArchive, SpooledFile};
pub(crate) use stream::{Compression, decompress};
pub(crate) use unpack::Pending;
pub use upper::{Change, ChangeKind, LayerOptions};
pub(crate) use upper::{Upper, UpperCleanup};

use crate::digest::Digest;
use crate::store::{StagingDir, StoreError, StoreResult};

/// Limits that protect the host from malicious archives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// Entries in the archive.
    pub entries: u64,
    /// Bytes of the expanded archive, and of all its files including holes.
    pub expanded: u64,
    /// Extended attributes of one entry.
    pub xattrs: usize,
    /// Directories in one name.
    pub depth: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            entries: 5_000_000,
            expanded: 256 << 30,
            xattrs: 256,
            depth: walk::MAX_DEPTH,
        }
    }
}

/// An unpacked layer in its staging directory. It is committed with its image.
#[derive(Debug)]
pub struct Unpacked {
    /// SHA-256 of the expanded archive. The image's configuration lists it.
    pub diff_id: Digest,
    /// Bytes of the expanded archive.
    pub expanded: u64,
    /// Bytes of its files.
    pub size: u64,
    /// Entries in the archive.
    pub entries: u64,
    pub(crate) pending: Pending,
}

/// Unpacks the layer from `reader` into `staging`, and computes its diff ID.
///
/// The first bytes show whether it is compressed with gzip, zstd or not at all; `media_type` only
/// has to be that of a layer (image-spec, layer.md; Docker's schema 2). `reader` is read to its
/// end. `progress` is called with the number of expanded bytes so far.
///
/// # Errors
/// A damaged or malicious archive, an exceeded limit, I/O errors such as a full disk, or an error
/// of `reader`.
pub fn unpack(
    reader: impl Read + Send,
    media_type: &str,
    staging: &StagingDir,
    limits: &Limits,
    progress: &mut dyn FnMut(u64),
) -> StoreResult<Unpacked> {
    check_media_type(media_type)?;
    let written = stream::expand(reader, limits.expanded, progress, |stream| {
        unpack::write(stream, staging.root(), limits)
    });
    let written = written.map_err(|source| StoreError::Io {
        operation: "start a thread for",
        object: "unpacking".to_owned(),
        source,
    })??;
    Ok(Unpacked {
        diff_id: Digest::from_sha256(written.sha256),
        expanded: written.expanded,
        size: written.size,
        entries: written.entries,
        pending: written.pending,
    })
}

/// Whether `reader` begins like a tar archive with at least one entry. It may be compressed with
/// gzip or zstd.
pub fn is_archive(reader: impl Read + Send) -> bool {
    let has_entry = stream::expand(reader, u64::MAX, &mut |_| {}, |stream| {
        matches!(archive::Archive::new(stream).next(), Ok(Some(_)))
    });
    has_entry.unwrap_or(false)
}

/// Checks that it is a layer that is not encrypted.
fn check_media_type(media_type: &str) -> StoreResult<()> {
    let layer = [
        "application/vnd.oci.image.layer.",
        "application/vnd.docker.image.rootfs.",
    ];
    if layer.iter().any(|start| media_type.starts_with(start))
        && !media_type.ends_with("+encrypted")
    {
        return Ok(());
    }
    Err(StoreError::Stream {
        reason: format!("media type {media_type:?} is not a file system layer"),
    })
}
