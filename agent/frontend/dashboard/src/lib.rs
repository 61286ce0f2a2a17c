#![forbid(unsafe_code)]
//! The dashboard of a cluster, or of a host without one: one model for the terminal and for the
//! browser.
//!
//! ```text
//! the leader's WatchOverview ─┐                       ┌─ session ── the terminal of `minictl ui`
//!                             ├─ Dashboard: a Board ──┤
//! this host's containers ─────┘                       └─ session ── web ── WebSocket ── the page
//! ```
//!
//! A [`Dashboard`] follows one stream of changes, however many viewers it has. Each viewer has a
//! session, which answers [`Request`]s with [`Reply`]s. The views only draw: what is shown and
//! which actions there are is decided here, and the problems are the lists of `diagnosis`. Actions
//! and shells run `minictl`, so the command line that a viewer is shown is the one that runs.
//!
//! The leader summarizes the services that events concern, and sends the summaries that differ; all
//! of them every 2 s. Without a cluster, the same summaries are made from the containers of the
//! host, after each of its events. The board has each object with the number of its last change. A
//! viewer is a position among these numbers, so a slow one queues nothing.
//!
//! Plots and requests are not on the board. Each session asks the nodes for the part of their
//! history that its viewer looks at.

mod access;
mod actions;
mod board;
mod details;
mod error;
mod feed;
mod headline;
mod host;
mod host_meter;
mod listing;
mod logs;
mod panel;
mod projects;
mod protocol;
mod recorded;
mod session;
mod shell;
pub mod terminal;
mod text;
pub mod web;

use std::io;
use std::os::fd::OwnedFd;
use std::sync::{Mutex, MutexGuard, PoisonError};

use spec::Timestamp;
use tokio::io::unix::AsyncFd;

pub use access::Access;
pub use actions::{Action, AvailableAction, Plan, shell_arguments};
pub use api::overview::{Phase, Subject};
pub use board::Objects;
pub use feed::{Dashboard, KeyHolder, Setup};
pub use headline::{Entry, Headline};
pub use host_meter::HostMeter;
pub use listing::{Listing, Table};
pub use logs::LogLine;
pub use panel::Panel;
pub use protocol::{Reply, Request};
pub use recorded::{
    Chart, Load, Period, Plot, RequestFilter, RequestTables, ServiceUsage, SiteRow, SiteStatus,
    Trends,
};
pub use session::Session;
#[cfg(any(test, feature = "fuzz"))]
pub use shell::fuzz_terminal;
pub use text::printable;

fn now() -> Timestamp {
    jiff::Timestamp::now().into()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Registers a descriptor with the current tokio runtime, to wait until it is readable or writable.
///
/// # Errors
/// It is of a kind that epoll(7) doesn't support, such as a regular file.
pub fn register(descriptor: OwnedFd) -> io::Result<AsyncFd<OwnedFd>> {
    // The replacement is unsafe only for types that may close their descriptor early, which
    // `OwnedFd` can't.
    #[expect(deprecated)]
    AsyncFd::new(descriptor)
}
