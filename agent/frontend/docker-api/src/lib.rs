#![forbid(unsafe_code)]
//! The Docker Engine API, as the program `mini-docker-api`. It translates requests for the engine
//! of this host and for the managers of its cluster. It decides nothing, and keeps no state that a
//! container needs: it can be ended and started at any time.
//!
//! One thread serves all connections. The engine blocks, so each call of it borrows a thread from a
//! pool. Clients that follow a stream don't occupy a thread while they wait.
//!
//! # Where is it?
//!
//! | question | look in |
//! |---|---|
//! | Why was this option refused by Docker's API? | `containers/request/` |
//! | What may a client of the read-only Docker socket ask for? | `READ_ONLY` in `http/router.rs` |
//! | How does `docker run` get the first output of a container? | `pending_attach.rs` |
//! | What becomes of a field of Docker's services? | `agent/frontend/docker-objects/src/spec/` |
//! | How does `docker exec` reach another node? | `cluster/view/`, `agent/node/worker/src/docker_socket.rs` |

mod build;
mod client_input;
mod cluster;
pub mod command;
mod container_cache;
mod containers;
mod descriptor;
mod endpoint;
mod error;
mod event_feed;
mod events;
mod exec;
mod exec_table;
mod fields;
#[cfg(any(test, feature = "fuzz"))]
pub mod fuzz;
mod http;
mod image;
mod listeners;
mod messages;
mod network;
mod pending_attach;
mod refused;
mod registry_auth;
mod routes;
mod server;
mod state;
mod system;
mod tls;
mod version;
mod volume;
mod wording;

pub use error::ApiError;

/// The container that a body of `POST /containers/create` asks for, and warnings about options that
/// have no effect. Networks must be given by name.
///
/// # Errors
/// An option is invalid or not supported.
pub fn translate_container(
    body: &serde_json::Value,
) -> Result<(engine::RunSpec, Vec<String>), ApiError> {
    let fields = serde_json::from_value(body.clone()).map_err(ApiError::invalid)?;
    containers::request::create(fields::Fields::new(fields), &str::to_owned)
}

/// Locks a mutex. A panic in one request must not fail all later ones, and no update of the shared
/// state takes several steps.
fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex
        .lock()
        .unwrap_or_else(std::sync::PoisonError::into_inner)
}
