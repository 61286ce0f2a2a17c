//! System functions that several crates need and the standard library lacks.
//!
//! Only this crate and `runtime` contain `unsafe` code. Nothing here knows containers, networks or
//! clusters.

pub mod attributes;
pub mod background;
pub mod error;
pub mod files;
pub mod lease;
pub mod lock;
pub mod mount;
pub mod name_service;
pub mod parallel;
pub mod process;
pub mod program;
pub mod signals;
pub mod tree;
pub mod user_namespace;
