//! The image store: plain files, without a database.
//!
//! ```text
//! oci-layout, index.json     derived, so that other tools can read the store as `oci:`
//! blobs/sha256/HEX           content from registries; mode 0444 once it was synced to the disk
//! ingest/HEX/data            a partial download
//! refs/NAME.json             one file per tag, written last
//! lists/NAME.json            a manifest list that is being put together
//! layers/HEX/{fs,meta}       an unpacked layer by its chain ID, moved here in one rename
//! steps/KEY.json             the build cache: the layer that a step has made
//! staging/  trash/           directories that are being created or deleted
//! leases/                    content that running pulls need
//! active/CONTAINER/          {upper,work,snapshot.json}
//! ```
//!
//! Invariants:
//! - Content gets its final name only when it is complete and checked, and a name in `refs/` is
//!   written only after everything that it refers to was synced.
//! - After a crash, incomplete objects are recognised: blobs that were not marked as synced are
//!   hashed before use, partial downloads are hashed and resumed, and unlocked directories in
//!   `staging` and `trash` are deleted when the store is opened.
//! - The store's lock is held only for renames and small files, never during downloads, or while
//!   trees are written or deleted.

mod build_cache;
mod commit;
mod content;
mod error;
mod from_blobs;
mod images;
mod ingest;
mod leases;
mod oci_layout;
mod records;

mod staging;
#[cfg(test)]
mod tests;

mod writeback;

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};
use sys::files;

pub(crate) use build_cache::BUILD_CACHE;
pub use build_cache::{CacheEntry, CachedStep};
pub(crate) use commit::chain_ids;
pub use commit::{ImageCommit, chain_id};
pub(crate) use content::ImageContent;
pub use error::{StoreError, StoreResult};
pub use images::{Image, ImageSummary, Removed};
pub(crate) use ingest::patience;
pub use ingest::{BlobStatus, Ingest};
pub use leases::Lease;
pub use records::Layer;
pub(crate) use records::{
    Descriptor, LayerMeta, Manifest, RefRecord, SnapshotRecord, parse_digest, read_json,
    ref_file_name, to_json, unix_now,
};
pub use staging::StagingDir;
pub(crate) use staging::{is_locked, unique_name};

use crate::digest::Digest;

/// Mode of a blob that was synced to the disk.
const SEALED: u32 = 0o444;
/// Mode of a blob that a power cut could still damage.
const UNSEALED: u32 = 0o600;

/// An image store in a directory. Many processes and threads can use it at once.
#[derive(Debug, Clone)]
pub struct Store {
    root: PathBuf,
}

/// The store's lock, held until dropped.
pub(crate) struct StoreLock {
    _file: File,
}

impl Store {
    /// Opens the store in `root`, creates it if it is missing, and deletes what killed processes
    /// left.
    ///
    /// # Errors
    /// I/O errors.
    pub fn open(root: impl Into<PathBuf>) -> StoreResult<Store> {
        let store = Store { root: root.into() };
        if !store.root.join("oci-layout").exists() {
            store.create_directories()?;
        }
        store.sweep()?;
        Ok(store)
    }

    /// The directory of the store.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Opens a blob for reading; `None` if it does not exist. If a crash may have damaged it, its
    /// digest is checked first, and a damaged blob is deleted.
    ///
    /// # Errors
    /// I/O errors.
    pub fn blob(&self, digest: &Digest) -> StoreResult<Option<File>> {
        let path = self.blob_path(digest);
        let file = match File::open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(StoreError::io("open", &path)(error)),
        };
        let metadata = file.metadata().map_err(StoreError::io("stat", &path))?;
        if metadata.permissions().mode() & 0o777 == SEALED
            || hash_file(&path)? == digest.to_string()
        {
            return Ok(Some(file));
        }
        remove_file(&path)?;
        Ok(None)
    }

    /// Gives a blob a second name on the store's disk, so that it outlasts a removal.
    ///
    /// # Errors
    /// The blob is missing, or I/O errors.
    pub fn link_blob(&self, digest: &Digest, name: &Path) -> StoreResult<()> {
        self.existing_blob(digest)?;
        std::fs::hard_link(self.blob_path(digest), name).map_err(StoreError::io("create", name))
    }

    /// Opens a blob that has to be there.
    pub(crate) fn existing_blob(&self, digest: &Digest) -> StoreResult<File> {
        self.blob(digest)?.ok_or_else(|| StoreError::Missing {
            object: format!("blob {digest}"),
        })
    }

    /// The size of a blob in bytes; `None` if it does not exist.
    ///
    /// # Errors
    /// I/O errors.
    pub fn blob_size(&self, digest: &Digest) -> StoreResult<Option<u64>> {
        let path = self.blob_path(digest);
        match fs::metadata(&path) {
            Ok(metadata) => Ok(Some(metadata.len())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(StoreError::io("stat", &path)(error)),
        }
    }

    /// Reads a small blob, such as a manifest or a configuration.
    ///
    /// # Errors
    /// [`StoreError::Missing`], or I/O errors.
    pub fn read_blob(&self, digest: &Digest) -> StoreResult<Vec<u8>> {
        const LIMIT: u64 = 16 << 20;
        let file = self.existing_blob(digest)?;
        let mut bytes = Vec::new();
        file.take(LIMIT)
            .read_to_end(&mut bytes)
            .map_err(StoreError::io("read", &self.blob_path(digest)))?;
        Ok(bytes)
    }

    /// Whether the layer with this chain ID is unpacked.
    pub fn has_layer(&self, chain: &Digest) -> bool {
        self.layer_path(chain).join("meta").exists()
    }

    /// The directory with the unpacked files of a layer. They are not trusted, and must not be
    /// changed.
    pub fn layer_files(&self, chain: &Digest) -> PathBuf {
        self.layer_path(chain).join("fs")
    }

    pub(crate) fn blob_path(&self, digest: &Digest) -> PathBuf {
        self.root.join("blobs/sha256").join(digest.hex())
    }

    pub(crate) fn layer_path(&self, chain: &Digest) -> PathBuf {
        self.root.join("layers").join(chain.hex())
    }

    pub(crate) fn active_path(&self, container: &str) -> PathBuf {
        self.root.join("active").join(container)
    }

    /// Waits for the store's lock.
    pub(crate) fn lock(&self) -> StoreResult<StoreLock> {
        let path = self.root.join("lock");
        let file = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&path)
            .map_err(StoreError::io("open", &path))?;
        file.lock().map_err(StoreError::io("lock", &path))?;
        Ok(StoreLock { _file: file })
    }

    fn create_directories(&self) -> StoreResult<()> {
        for name in [
            "",
            "blobs/sha256",
            "ingest",
            "refs",
            "layers",
            "staging",
            "trash",
            "leases",
            "active",
            "empty",
        ] {
            let path = self.root.join(name);
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(&path)
                .map_err(StoreError::io("create", &path))?;
        }
        let empty = self.root.join("empty");
        fs::set_permissions(&empty, fs::Permissions::from_mode(0o755))
            .map_err(StoreError::io("set mode of", &empty))?;
        let locked = self.lock()?;
        self.write_oci_layout(&locked)
    }
}

/// The digest of a file's content, with its prefix `sha256:`.
pub(crate) fn hash_file(path: &Path) -> StoreResult<String> {
    let mut file = File::open(path).map_err(StoreError::io("open", path))?;
    let mut hasher = Sha256::new();
    hash_rest(&mut file, &mut hasher).map_err(StoreError::io("read", path))?;
    Ok(Digest::from_sha256(hasher.finalize().into()).to_string())
}

/// Hashes the rest of a file, and returns the number of bytes.
pub(crate) fn hash_rest(file: &mut File, hasher: &mut Sha256) -> io::Result<u64> {
    let mut buffer = vec![0u8; 1 << 20];
    let mut total = 0;
    loop {
        match file.read(&mut buffer) {
            Ok(0) => return Ok(total),
            Ok(length) => {
                hasher.update(&buffer[..length]);
                total += length as u64;
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

/// Removes a file if it exists.
pub(crate) fn remove_file(path: &Path) -> StoreResult<()> {
    files::remove(path).map_err(StoreError::io("remove", path))
}

/// The names in a directory, sorted; empty if it does not exist.
pub(crate) fn names_in(path: &Path) -> StoreResult<Vec<String>> {
    files::names(path).map_err(StoreError::io("list", path))
}

/// Bytes that a file or a tree takes on the disk.
pub(crate) fn disk_size(path: &Path) -> StoreResult<u64> {
    let usage = sys::tree::usage(path).map_err(StoreError::io("measure", path))?;
    Ok(usage.disk)
}

/// Syncs a directory, so that its entries survive a crash.
pub(crate) fn sync_directory(path: &Path) -> StoreResult<()> {
    files::sync_directory(path).map_err(StoreError::io("sync", path))
}

/// Whether `path` still refers to `file`.
fn is_same_file(file: &File, path: &Path) -> bool {
    match (file.metadata(), fs::metadata(path)) {
        (Ok(held), Ok(named)) => held.dev() == named.dev() && held.ino() == named.ino(),
        _ => false,
    }
}
