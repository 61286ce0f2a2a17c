#![forbid(unsafe_code)]
//! Records the history of one host, and answers queries about it. The crate `history` has the
//! types.
//!
//! The recorder is a thread of `minid`, or of the controller of the host's sites: whichever gets
//! the lock first. Every ten seconds it stores a frame, and moves the new lines of the access log
//! to the disk. Queries only read files, so they work without it.
//!
//! ```text
//! /var/lib/mini/history/
//!   began                  the time at which recording began
//!   10s/, 60s/, 900s/      frames in three resolutions, each made from the one before
//!   requests/              blocks of the access log
//! /run/mini/recorder       the newest frame and the totals, for the metrics
//! ```
//!
//! Nothing is synced: a power cut loses the last seconds, and they are then shown as a gap.

mod access_log;
mod answer;
mod changes;
mod containers;
mod error;
mod frames;
mod host;
mod recording;
mod requests;
mod segments;
mod status;
mod traffic;

pub use answer::{HOST_ID, answer, ask_host};
pub use containers::service_of;
pub use error::Error;
pub use frames::FrameStore;
pub use host::CpuTimes;
pub use recording::start;
pub use status::Status;
