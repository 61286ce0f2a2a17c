#![forbid(unsafe_code)]
//! The part of BuildKit's gRPC API that buildx and Compose use, in front of the crate `builder`.
//!
//! These clients don't send build graphs (LLB). They ask for the Dockerfile frontend to be run, and
//! hand its result back unread. So one build is:
//!
//! 1. `Control.Solve` names the outputs and a *session*, and stays open. A session is a second
//!    connection, on which the client is the server: it has the files, secrets and credentials.
//! 2. `LLBBridge.Solve` has the options. It runs the steps; `Control.Status` streams their
//!    progress.
//! 3. `LLBBridge.Return` lets `Control.Solve` write the outputs, and answer.
//!
//! The first calls arrive in any order. Each build has a thread that may block.
//!
//! # Where is it?
//!
//! | question | look in |
//! |---|---|
//! | Which calls are served? | `server.rs` |
//! | What becomes of an option of `docker build`? | `request.rs` |
//! | Why was this file of the context sent again? | `files/receive.rs` |

mod build;
mod cache;
mod client;
mod content;
mod files;
mod llb;
mod progress;
mod request;
mod server;
mod session;

pub use files::go_mode;
pub use server::Server;

/// Locks a mutex. No update of what they protect takes several steps.
fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex
        .lock()
        .unwrap_or_else(std::sync::PoisonError::into_inner)
}
