//! Containers and events in Docker's words and shapes, for `minictl` and for the Docker Engine API.

pub mod age;
pub mod event;
pub mod filter;
mod host_config;
pub mod inspect;
pub mod status;
