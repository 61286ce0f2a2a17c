//! Runs a command line on another host, over ssh.
//!
//! The `minictl` of that host runs the same words, so no verb has a second implementation.
//!
//! ```text
//! minictl (client) ── ssh ── minictl internal relay (server) ── minictl internal forwarded
//! ```
//!
//! The relay gives the command pipes or a terminal like those of the client, and passes on signals
//! and the exit code. One more stream lets the command ask for the client's files: see
//! [`crate::caller`].

mod client;
mod frame;
#[cfg(target_os = "linux")]
mod server;

pub(crate) use client::forward;
#[cfg(target_os = "linux")]
pub(crate) use server::relay;
