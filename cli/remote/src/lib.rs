#![forbid(unsafe_code)]
//! Runs a command line on another host, over ssh.
//!
//! The `minictl` of that host runs the same words, so no verb has a second implementation.
//!
//! ```text
//! minictl (client) ── ssh ── minictl internal relay (server) ── minictl internal forwarded
//! ```
//!
//! The verb never runs on the client. It only declares there which files it names, in a
//! [`Forwarding`]. [`forward()`] sends the small ones with the words, and lets the server ask for
//! the large ones. The server is not trusted: it can read and write nothing else.
//!
//! Wherever a verb runs, it reads the user's files, variables and input from a [`Caller`].
//!
//! The commit of a followed stack is another party's too. A process in a sandbox takes the place of
//! the client for it: see [`reader`].

// Some items are only used on the server, which is Linux.
#![cfg_attr(not(target_os = "linux"), allow(dead_code))]

mod agent;
mod answer;
pub mod archive;
pub mod binds;
#[cfg(target_os = "linux")]
pub mod build;
pub mod build_inputs;
mod build_secret;
mod caller;
mod commit_files;
pub mod compose_files;
mod error;
mod file_argument;
mod forward;
mod git;
mod inputs;
mod link;
mod local_port;
mod page;
mod place;
pub mod reader;
pub mod sops;
mod stack_files;
pub mod tree;
mod unpack;
mod variables;
mod wire;

pub use caller::Caller;
pub use error::Error;
pub use file_argument::{BuildFiles, FileArgument, ProjectFiles, ProjectUse};
#[cfg(target_os = "linux")]
pub use forward::relay;
pub use forward::{Forwarding, Hangup, forward};
pub use link::Link;
pub use local_port::accept_own_user;
pub use page::ShownPage;
pub use place::Place;
pub use stack_files::StackFiles;
pub use wire::ApplicationNames;
