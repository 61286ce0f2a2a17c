#![forbid(unsafe_code)]
//! A durable write-ahead log.
//!
//! It holds entries at consecutive positions (from 1), one *vote* (the last one counts) and one
//! *purge marker*; all of them are opaque bytes, encrypted by a [`Cipher`]. Changes that are
//! submitted while the disk is busy are written together and synced once (group commit).
//!
//! ## On disk
//! Files `wal-<sequence, 20 digits>.seg` of 16 MiB, or less on a nearly full disk. They are zeroed
//! when they are made, so that a sync writes data and no metadata. Each is a header and records
//! (see [`format`](mod@format)), numbered through all files. What is synced together ends with a
//! *commit* record. Each file begins with the vote and the purge marker, so that older files can go
//! when their entries are purged.
//!
//! ## After a crash
//! At most one commit can be incomplete: the one that was being written. Data after the last whole
//! commit is cut off ([`Log::repaired`]); it was never acknowledged. Damage before a whole commit
//! can't come from a crash: the log refuses to open and changes nothing ([`WalError::Corrupt`]). A
//! flipped bit in the last commit looks like a torn write and is removed too; so does one in the
//! end of the commit before it, if the last one is torn. Everything that opening finds is synced
//! before it is used, because a killed process may leave records only in the page cache.
//!
//! A segment is removed when all its entries are purged on disk, the oldest first. So a missing
//! segment is detected at the start and between two others, but not at the end.
//!
//! After a failed write or sync, the content of the disk is unknown: after a failed fsync, the
//! kernel may discard the data and report success the next time. So every later change fails until
//! the log is opened again.

mod disk;
mod error;
pub mod format;
mod log;
mod memdisk;
mod memory;
mod segments;
#[cfg(test)]
mod tests;
mod writer;

pub use disk::{Disk, DiskFile, RealDisk, RealFile};
pub use error::WalError;
pub use log::{Change, Log, Options};
pub use memdisk::{MemDisk, MemFile};
pub use segments::Repair;
pub use writer::{Submit, SyncCallback, Writer};

/// Encrypts data on disk.
pub trait Cipher: Send + Sync + 'static {
    /// Encrypts bytes.
    fn seal(&self, bytes: &[u8]) -> Vec<u8>;
    /// Decrypts bytes; `None` if they were changed or encrypted with another key.
    fn open(&self, sealed: &[u8]) -> Option<Vec<u8>>;
}

/// No encryption, for tests.
#[derive(Clone, Copy, Debug, Default)]
pub struct PlainText;

impl Cipher for PlainText {
    fn seal(&self, bytes: &[u8]) -> Vec<u8> {
        bytes.to_vec()
    }

    fn open(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        Some(sealed.to_vec())
    }
}
