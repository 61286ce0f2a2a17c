//! The monitor: a process that runs beside a container. It holds the container's streams and log,
//! forwards its IPv6 ports, runs its health checks, reaps it, records its exit, deletes it, and
//! finally executes the exit command.
//!
//! It has one thread with one poll loop. A full disk, a dead client or a terminal's signals do not
//! end the container. If the monitor is killed, the container is killed too.

pub mod attach;
pub mod health;

mod clients;
mod event_loop;
mod exit;
mod files;
mod firewall;
mod forward;
mod lease;
mod lifecycle;
mod linger;
mod memory;
mod oom_score;
mod options;
mod relay;
mod report;
mod signals;
mod start;
mod watchdog;

pub use lifecycle::run;
pub use options::{Linger, Options};
