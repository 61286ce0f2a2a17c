#![forbid(unsafe_code)]
//! The objects of a cluster in Docker's JSON, and their filters. Pure.
//!
//! The Docker API sends them as they are. `minictl` adds its own fields with [`object::extended`].

pub mod any_case;
pub mod error;
pub mod file;
pub mod names;
pub mod network;
pub mod node;
pub mod object;
pub mod service;
pub mod spec;
pub mod task;
