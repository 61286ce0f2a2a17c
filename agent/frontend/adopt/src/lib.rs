#![forbid(unsafe_code)]
//! `minictl adopt`: moves the containers of Docker, or the stacks of a Swarm, to mini and back.
//!
//! It needs the API's translation of Docker's JSON, so it is part of the program `mini`, which
//! `minictl` executes under the name `mini-adopt`.
//!
//! A *group* is what has to move together, because it shares a project, a network or data. Pure
//! functions plan each group from what Docker reports while it runs (`host/plan.rs`,
//! `swarm/plan/`). The plan is stored in a journal, whose phase is synced before its work begins.
//! All work can be repeated.
//!
//! Invariants:
//! - Docker's volumes are only read.
//! - What an attempt creates has its ID in the label [`LABEL`]. Nothing else is overwritten.
//! - A copy is neither copied to nor removed once it is complete, or while a container exists that
//!   was started with it.
//! - What goes back to Docker is made from the JSON that it has sent, so no unknown field is lost.
//! - Containers with data start on one side only after they have stopped on the other.
//! - The files that a container has written outside its volumes are kept, unless their loss was
//!   accepted. They are examined after it has stopped, because it may write until then.

mod command;
mod docker;
mod error;
mod files;
mod host;
mod json;
mod mover;
mod object;
mod plan;
mod ports;
mod swarm;
mod volumes;

pub use command::main;
use engine::ADOPTED_LABEL as LABEL;

/// This ends the name of each container that is created in Docker to keep volumes.
const HOLDER_SUFFIX: &str = "-before-mini";

/// Prints a line. A closed terminal must not interrupt a move, so a failure is ignored.
fn say(line: impl std::fmt::Display) {
    use std::io::Write;
    let _ = writeln!(std::io::stdout(), "{line}");
}
