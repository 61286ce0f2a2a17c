#![forbid(unsafe_code)]

//! Keeps a copy of a directory tree equal to the original, by changed blocks.
//!
//! An [`Index`] describes what a copy contains. [`compare()`] reads the original beside that index,
//! and hands each [`Change`] to a [`Sink`]: a [`Writer`] applies it to the copy, and an [`Encoder`]
//! sends it to another host or to a journal. [`Mirror`] does both for a copy on this host.
//!
//! A pass over a tree that is being written to gives an inconsistent copy, but an exact index of
//! that copy. So a last pass with the writers stopped has little to do, and its result is exact.
//!
//! Without reflinks, a mirror can [share](Mirror::share) unchanged files with an earlier copy.
//!
//! Owners, modes, modification times, links, devices, extended attributes and holes are kept. A
//! block of zeros becomes a hole, and sockets are left out. Symbolic links are never followed.
//!
//! Indexes are files that are read and written in order. Memory only grows with the names in one
//! directory, and with the hard links whose other names have not been seen yet.

mod blocks;
mod change;
mod compare;
mod index;
mod local;
mod share;
mod source;
#[cfg(test)]
mod tests;
mod writer;

pub use blocks::BLOCK;
pub use change::{Attributes, Change, Encoder, Sink, Special, decode};
pub use compare::{Pass, compare, scan};
pub use index::Index;
pub use local::Mirror;
pub use share::EarlierCopy;
pub use writer::{Writer, check_room};
