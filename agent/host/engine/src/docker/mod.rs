//! The objects of a host in Docker's words and shapes, for `minictl` and for the Docker Engine API.

pub mod event;
pub mod filter;
mod host_config;
pub mod image;
pub mod inspect;
pub mod links;
pub mod network;
pub mod status;
pub mod volume;

pub use crate::record::compose::REPLACES_LABEL;
