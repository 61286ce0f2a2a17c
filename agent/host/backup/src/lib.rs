#![forbid(unsafe_code)]

//! Backups of directories in [restic's format], in a directory or on S3.
//!
//! `rustic_core` reads and writes the repository. This crate gives it the storage, and adds what it
//! lacks: a backup that has skipped a file is not stored, and a restore checks every block and
//! fails if it can't set an owner. It runs in a process of its own, because the library starts many
//! threads and may panic.
//!
//! [restic's format]: https://restic.readthedocs.io/en/stable/100_references.html

mod directory;
mod key;
mod repository;
mod restore;
mod s3;
mod storage;
mod warnings;

pub use repository::{Error, run};
