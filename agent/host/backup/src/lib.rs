#![forbid(unsafe_code)]

//! Backups of directories in [restic's format], in a directory or on S3.
//!
//! `rustic_core` reads and writes the repository. This crate gives it the storage, and adds what it
//! lacks: restic's locks, a single writer, and the repair of damaged packs. A backup that has
//! skipped a file is not stored, and a restore checks every block and fails if it can't set an
//! owner. A [job](run) runs in a process of its own, because the library starts many threads and
//! may panic. That process sees only the files of its job. The rules that need no repository are in
//! [`safeguards::backup`].
//!
//! Besides restic's files, a repository has these, which restic ignores:
//!
//! ```text
//! writers/ID    the volume that may add backups
//! drills/ID.passed, drills/ID.failed
//!               the result of a backup's last drill
//! needs-repair  a reader has found damage
//! damaged/NAME  the files that a repair has taken out
//! ```
//!
//! [restic's format]: https://restic.readthedocs.io/en/stable/100_references.html

mod browse;
mod confine;
mod directory;
mod drills;
mod error;
mod job;
mod key;
mod lock;
mod queue;
mod read_back;
mod repair;
mod repository;
mod restore;
mod s3;
mod save;
mod source;
mod storage;
mod survey;
mod tags;
mod time;
mod warnings;
mod writer;

pub use browse::{Browser, Entry};
pub use error::Error;
pub use job::run;
pub use lock::HeldLocks;
