//! Writes downloaded blobs to the store: one writer for each digest, across all processes, unless
//! that one is too slow. Downloads can be resumed after a crash.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use sha2::{Digest as _, Sha256};

use super::{
    Store, StoreError, StoreResult, UNSEALED, hash_rest, is_same_file, remove_file, unique_name,
};
use crate::digest::Digest;

/// How long another writer is waited for at least, and the rate in bytes per second that is added
/// for the size of its blob.
const MIN_PATIENCE: Duration = Duration::from_secs(60);
const SLOWEST_RATE: u64 = 256 << 10;

/// Returns how long to wait for another download of so many bytes. Any registry can offer a
/// well-known layer, and send it as slowly as it likes.
pub(crate) fn patience(size: u64) -> Duration {
    MIN_PATIENCE + Duration::from_secs(size / SLOWEST_RATE)
}

/// Whether a blob has to be downloaded.
#[derive(Debug)]
pub enum BlobStatus {
    /// The store has the complete blob.
    Present,
    /// The caller may write the blob.
    Writable(Ingest),
    /// Somebody else is downloading it; try again later.
    Busy,
}

/// A blob that is being written. If it is dropped without [`Ingest::commit`], the next writer can
/// resume it.
#[derive(Debug)]
pub struct Ingest {
    digest: Digest,
    size: u64,
    directory: PathBuf,
    target: PathBuf,
    /// Holds the lock.
    _lock: File,
    file: File,
    hasher: Box<Sha256>,
    offset: u64,
    /// Delete the data when this is dropped, because it is wrong, nobody would resume it, or the
    /// disk is full.
    discard: bool,
}

impl Store {
    /// Starts or resumes writing the blob `digest` of `size` bytes. Does not wait for other
    /// writers.
    ///
    /// # Errors
    /// I/O errors.
    pub fn ingest(&self, digest: &Digest, size: u64) -> StoreResult<BlobStatus> {
        self.ingest_in(&digest.hex(), digest, size)
    }

    /// Works like [`Store::ingest`], for a caller that has `waited` for another writer. If that was
    /// too long, the caller may write a copy of its own, which can't be resumed.
    ///
    /// # Errors
    /// I/O errors.
    pub fn ingest_after(
        &self,
        digest: &Digest,
        size: u64,
        waited: Duration,
    ) -> StoreResult<BlobStatus> {
        let status = self.ingest(digest, size)?;
        if !matches!(status, BlobStatus::Busy) || waited < patience(size) {
            return Ok(status);
        }

        let name = format!("{}-{}", digest.hex(), unique_name());
        let mut status = self.ingest_in(&name, digest, size)?;
        if let BlobStatus::Writable(ingest) = &mut status {
            ingest.discard = true;
        }
        Ok(status)
    }

    fn ingest_in(&self, name: &str, digest: &Digest, size: u64) -> StoreResult<BlobStatus> {
        let directory = self.root.join("ingest").join(name);
        let lock = loop {
            if self.has_complete_blob(digest, size)? {
                return Ok(BlobStatus::Present);
            }
            match DirBuilder::new().mode(0o700).create(&directory) {
                Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                    return Err(StoreError::io("create", &directory)(error));
                }
                _ => {}
            }
            let lock = match File::open(&directory) {
                Ok(lock) => lock,
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => return Err(StoreError::io("open", &directory)(error)),
            };
            match lock.try_lock() {
                // The last writer may have finished and removed the directory.
                Ok(()) if !is_same_file(&lock, &directory) => continue,
                Ok(()) if self.has_complete_blob(digest, size)? => {
                    let _ = fs::remove_dir(&directory);
                    return Ok(BlobStatus::Present);
                }
                Ok(()) => break lock,
                Err(fs::TryLockError::WouldBlock) => return Ok(BlobStatus::Busy),
                Err(fs::TryLockError::Error(error)) => {
                    return Err(StoreError::io("lock", &directory)(error));
                }
            }
        };
        let path = directory.join("data");
        let file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
            .map_err(StoreError::io("open", &path))?;
        let mut ingest = Ingest {
            digest: digest.clone(),
            size,
            directory,
            target: self.blob_path(digest),
            _lock: lock,
            file,
            hasher: Box::default(),
            offset: 0,
            discard: false,
        };
        ingest.offset = hash_rest(&mut ingest.file, &mut ingest.hasher)
            .map_err(StoreError::io("read", &path))?;
        if ingest.offset > size {
            ingest.restart()?;
        }
        Ok(BlobStatus::Writable(ingest))
    }

    /// Writes a blob from memory, unless the store has it.
    ///
    /// # Errors
    /// [`StoreError::Mismatch`] if the bytes have another digest, or I/O errors.
    pub fn put_blob(&self, digest: &Digest, bytes: &[u8]) -> StoreResult<()> {
        let began = Instant::now();
        loop {
            match self.ingest_after(digest, bytes.len() as u64, began.elapsed())? {
                BlobStatus::Present => return Ok(()),
                BlobStatus::Writable(mut ingest) => {
                    ingest.restart()?;
                    ingest.write(bytes)?;
                    return ingest.commit();
                }
                // Small blobs take only a moment.
                BlobStatus::Busy => std::thread::sleep(Duration::from_millis(5)),
            }
        }
    }

    /// Adds a file of a staging directory to the store. The caller has computed its digest, and
    /// holds a lease on it.
    pub(crate) fn adopt_blob(&self, digest: &Digest, path: &Path) -> StoreResult<()> {
        if self.blob(digest)?.is_some() {
            return Ok(());
        }
        fs::set_permissions(path, Permissions::from_mode(UNSEALED))
            .map_err(StoreError::io("set mode of", path))?;
        // A link, because several images of an archive may have the same file.
        let target = self.blob_path(digest);
        match fs::hard_link(path, &target) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                Err(StoreError::io("create", &target)(error))
            }
            _ => Ok(()),
        }
    }

    /// Whether the blob exists with this size. If a crash may have damaged it, its digest is
    /// checked too.
    fn has_complete_blob(&self, digest: &Digest, size: u64) -> StoreResult<bool> {
        if self.blob_size(digest)? != Some(size) {
            return Ok(false);
        }
        Ok(self.blob(digest)?.is_some())
    }
}

impl Ingest {
    /// Bytes that were written already, where the download continues.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// The size of the complete blob.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Opens the partial blob for reading.
    ///
    /// # Errors
    /// I/O errors.
    pub fn reader(&self) -> StoreResult<File> {
        let path = self.directory.join("data");
        File::open(&path).map_err(StoreError::io("open", &path))
    }

    /// Appends bytes.
    ///
    /// # Errors
    /// [`StoreError::Mismatch`] if the blob becomes too large, or I/O errors. If the disk is full,
    /// the partial blob is deleted.
    pub fn write(&mut self, bytes: &[u8]) -> StoreResult<()> {
        let offset = self.offset + bytes.len() as u64;
        if offset > self.size {
            self.discard = true;
            return Err(self.mismatch(format!("{} bytes", self.size), format!("{offset} or more")));
        }
        if let Err(error) = self.file.write_all(bytes) {
            let error = StoreError::io("write", &self.directory.join("data"))(error);
            self.discard |= error.is_no_space();
            return Err(error);
        }
        self.hasher.update(bytes);
        self.offset = offset;
        Ok(())
    }

    /// Discards the partial blob and starts again, because the server can't resume.
    ///
    /// # Errors
    /// I/O errors.
    pub fn restart(&mut self) -> StoreResult<()> {
        let path = self.directory.join("data");
        self.file
            .set_len(0)
            .map_err(StoreError::io("truncate", &path))?;
        io::Seek::rewind(&mut self.file).map_err(StoreError::io("rewind", &path))?;
        *self.hasher = Sha256::new();
        self.offset = 0;
        Ok(())
    }

    /// Checks size and digest, and moves the blob to its final name. It is synced when its image is
    /// committed.
    ///
    /// # Errors
    /// [`StoreError::Mismatch`], and the blob is deleted; or I/O errors.
    pub fn commit(mut self) -> StoreResult<()> {
        if self.offset != self.size {
            return Err(self.mismatch(format!("{} bytes", self.size), self.offset.to_string()));
        }
        let actual = Digest::from_sha256(self.hasher.clone().finalize().into());
        if actual != self.digest {
            self.discard = true;
            return Err(self.mismatch(self.digest.to_string(), actual.to_string()));
        }
        self.file
            .set_permissions(Permissions::from_mode(UNSEALED))
            .map_err(StoreError::io("set mode of", &self.target))?;
        fs::rename(self.directory.join("data"), &self.target)
            .map_err(StoreError::io("rename to", &self.target))
    }

    fn mismatch(&self, expected: String, actual: String) -> StoreError {
        StoreError::Mismatch {
            object: format!("blob {}", self.digest),
            expected,
            actual,
        }
    }
}

impl Drop for Ingest {
    fn drop(&mut self) {
        // Best effort: garbage collection removes the rest.
        if self.discard || self.offset == 0 {
            let _ = remove_file(&self.directory.join("data"));
        }
        let _ = fs::remove_dir(&self.directory);
    }
}
