#![forbid(unsafe_code)]
//! Usage, traffic and requests over time.
//!
//! Each host records its own history, with the crate `recorder`; none of it is in Raft. A [`Query`]
//! goes to one host, or through the leader to all nodes. The [`Reply`] keeps their answers apart.
//!
//! ```text
//! cgroups, events ─┐  a Frame every 10 s              ┌─ site ls, stats --since, requests
//! ingress counters ┼─ recorder ── Answer ── Reply ────┼─ the dashboard
//! access log ──────┘                                  └─ findings ── the list of problems
//! ```
//!
//! Invariants:
//!
//! - Frames hold sums, peaks and histograms, never rates or percentiles. So they can be combined
//!   over time and across nodes without a further error.
//! - A time that was not measured has no frame. It is reported as a [`Gap`], and never as zero.
//! - Answers come from other nodes, so no number in them may cause a panic.
//!
//! This is no general time series database: the quantities are fixed, and there is no query
//! language. This crate reads no clock and no files.

mod codec;
pub mod findings;
mod frame;
mod latency;
pub mod metric;
pub mod prometheus;
mod query;
mod reply;
pub mod requests;
pub mod text;
pub mod timeline;
mod window;

pub use codec::{DecodeError, decode, encode};
pub use frame::{
    Change, ChangeKind, DiskSpace, Frame, MemoryGrowth, OomKill, Release, SiteKey, Traffic, Usage,
};
pub use latency::Histogram;
pub use query::{Names, Query, Selection, UsageDetail};
pub use reply::{
    Gap, NodeResponse, QueryResponse, Reply, SiteInfo, SiteLoad, Step, UnreachableNode,
};
pub use window::{Resolution, Window};
