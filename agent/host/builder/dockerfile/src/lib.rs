#![forbid(unsafe_code)]
//! Dockerfiles: parsed, expanded, and turned into a plan of build steps.
//!
//! [`Dockerfile::parse`] checks the syntax. [`plan()`] expands variables, selects the stages that
//! the target needs, and computes the configuration of each. What remains for a builder are the
//! [`Action`]s that change files. Where builders disagree, the rules are BuildKit's.
//!
//! This crate has no access to files, the network or a clock.

mod chmod;
mod config;
mod error;
mod expand;
mod ignore;
mod instruction;
mod lines;
mod mistake;
mod mount;
mod parse;
pub mod path;
mod pattern;
mod plan;
mod step;
mod url;
mod words;

pub use chmod::{Chmod, ChmodError};
pub use config::{Config, apply_changes, health_json};
pub use error::{Error, Lines};
pub use ignore::Ignore;
pub use lines::check_frontend;
pub use mount::{CacheSharing, Mount, MountKind, Permissions};
pub use parse::Dockerfile;
pub use pattern::{Pattern, PatternError};
pub use plan::{Options, PlanOutcome, global_argument, plan};
pub use step::{Action, Copy, ImageName, Input, Network, Plan, Run, Script, Source, Stage, Step};
pub use url::{GitSource, GitUrlError, is_git_url, without_password};

spec::into_message!(ChmodError, GitUrlError, PatternError);

/// The default names of a Dockerfile. The first that exists is used.
pub const DOCKERFILES: [&str; 3] = ["Dockerfile", "dockerfile", "Containerfile"];

/// The size of the largest Dockerfile or ignore file that is read.
pub const MAX_BYTES: u64 = 16 << 20;

/// The names of a context's ignore file, likewise.
pub const IGNORE_FILES: [&str; 2] = [".dockerignore", ".containerignore"];
