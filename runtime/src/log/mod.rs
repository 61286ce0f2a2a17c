//! Log files with the output of a container, in the CRI format:
//! `2026-01-02T03:04:05.000000000Z stdout F text`. P instead of F means that the line continues in
//! a later entry.

mod entry;
mod reader;
mod time;
mod writer;

pub use entry::{LogEntry, Stream};
pub use reader::{LogPosition, LogReader};
pub(crate) use time::rfc3339;
pub(crate) use writer::{LogWriter, Rotation};
