//! System functions that several crates need and the standard library lacks.
//!
//! Only this crate and `runtime` contain `unsafe` code. Nothing here knows containers, networks or
//! clusters. The parts that `minictl` needs on macOS compile there too.

#[cfg(target_os = "linux")]
pub mod attributes;
#[cfg(target_os = "linux")]
pub mod background;
pub mod debug_log;
pub mod error;
pub mod files;
#[cfg(target_os = "linux")]
pub mod lease;
pub mod lock;
#[cfg(target_os = "linux")]
pub mod mount;
#[cfg(target_os = "linux")]
pub mod name_service;
pub mod parallel;
#[cfg(target_os = "linux")]
pub mod process;
pub mod program;
pub mod root;
pub mod signals;
pub mod streams;
#[cfg(target_os = "linux")]
pub mod tap;
#[cfg(target_os = "linux")]
pub mod tcp;
pub mod tree;
#[cfg(target_os = "linux")]
pub mod user_namespace;
#[cfg(target_os = "linux")]
pub mod watch;

/// The version that the programs show. Those of `make build` are hardly optimised, and say that
/// they are for a trial. dpkg and rpm sort `~` before the end of a version, so the optimised
/// package is an upgrade: see deb-version(7).
pub const VERSION: &str = if cfg!(debug_assertions) {
    concat!(env!("CARGO_PKG_VERSION"), "~trial")
} else {
    env!("CARGO_PKG_VERSION")
};
