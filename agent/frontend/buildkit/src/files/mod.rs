//! Copies directories from and to a client, with the protocol of `github.com/tonistiigi/fsutil`.
//!
//! The sender lists all entries, parents first. The receiver asks for the content of some, by their
//! position in that list. An empty packet ends the list, and each file.

mod packet;
mod receive;
mod send;

pub use packet::go_mode;
pub(crate) use receive::{MAX_TEXT, forget, read, receive};
pub(crate) use send::{send_directory, send_file};
