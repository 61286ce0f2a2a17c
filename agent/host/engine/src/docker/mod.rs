//! Containers and events in Docker's words and shapes, for `minictl` and for the Docker Engine API.

pub mod age;
pub mod event;
pub mod filter;
mod host_config;
pub mod inspect;
pub mod status;

/// The label with which Compose names the container that a new one replaces.
pub const REPLACES_LABEL: &str = "com.docker.compose.replace";
