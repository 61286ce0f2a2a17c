#![forbid(unsafe_code)]
#![allow(dead_code, unused_imports)] // Until the operations that use all of `http` are there.
//! The Docker Engine API, as the program `mini-docker-api`. It translates requests for the engine of this host and for the managers of
//! its cluster. It decides nothing, and keeps no state that a container needs: it can be ended and started at any time.
//!
//! One thread serves all connections. The engine blocks, so each call of it borrows a thread from a pool. Clients that follow a stream
//! don't occupy a thread while they wait.

mod build;
pub mod command;
mod descriptor;
mod error;
mod filters;
mod http;
mod image;
mod listeners;
mod messages;
mod network;
mod refused;
mod registry_auth;
mod routes;
mod server;
mod state;
mod system;
mod tls;
mod version;
mod volume;
