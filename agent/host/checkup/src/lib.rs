#![forbid(unsafe_code)]
//! Gathers the list of a host's problems: see the crate `diagnosis`.
//!
//! [`of_host`] is that list. `doctor`, `why`, the dashboard, the metrics and the alerts all get it
//! here, and make no checks of their own. A check that fails is an entry too, and doesn't keep the
//! others from running.

mod container;
mod daemon;
mod details;
mod findings;
#[cfg(test)]
mod sample;
mod setup;
mod system;

use diagnosis::{Kind, Problem, Subject};
use engine::Engine;

pub use container::of_containers;
pub use daemon::{Daemon, is_node};
pub use details::details;
pub use system::of_system;

/// Returns everything that is wrong with a host, its containers and its daemon. It blocks, and
/// cleans up after killed commands as every command does.
///
/// It is [`of_system`], [`of_containers`] and [`Daemon::problem`]. A caller that follows a host may
/// refresh these at different rates.
pub fn of_host(engine: &Engine, daemon: &Daemon) -> Vec<Problem> {
    let (mut problems, containers) = system::check(engine);
    problems.extend(of_containers(engine, &containers));

    problems.extend(daemon.problem(is_node(engine.config())));
    diagnosis::demote_consequences(&mut problems);
    problems
}

/// Returns the entry for a check of the host that has failed.
pub fn unchecked(error: &dyn std::error::Error) -> Problem {
    Problem::new(Subject::Host, Kind::Unchecked, sys::error::chain(error))
}
