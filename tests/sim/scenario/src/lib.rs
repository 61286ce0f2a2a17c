#![forbid(unsafe_code)]
//! The random operator. It types ordinary commands in an order that nobody has thought of, and
//! checks after each one that the product has kept its promises. A command may be refused, but it
//! may not lie.
//!
//! ```text
//! seed ─▶ generate ─▶ Script ─▶ run ─▶ Action ─▶ Driver ─▶ Reply, Observation ─▶ model
//!                       ▲                                                          │
//!                       └────────────────── shrink ◀────────── Violation ◀─────────┘
//! ```
//!
//! There are two drivers: a simulation in the crate `world`, and a real lab in `tests/scenarios`.
//! This crate uses no crate of the product, so the model can't share a mistake with it.

mod action;
pub mod campaign;
mod file;
mod generate;
mod model;
mod observation;
mod run;
mod script;
mod shrink;
mod verb;
mod violation;

pub use action::{Action, Driver, Outcome, Reply, Stage, VolumeAction};
pub use file::{File, FileSettings, IMAGES, MIGRATION, SITE_PORT, Version};
pub use generate::generate;
pub use observation::{
    Container, Disk, Host, Link, Membership, Mount, Node, Observation, Overlap, Owner, Role, Row,
    Schema, Service, StoredCopy,
};
pub use run::run;
pub use script::{ParseError, Script};
pub use verb::typed_commands;
pub use violation::{Kind, Violation};
