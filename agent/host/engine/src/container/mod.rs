//! What can be done with containers. What a container is, and its state, is in [`crate::record`].

pub(crate) mod access;
pub(crate) mod activity;
pub(crate) mod attach;
pub(crate) mod commit;
pub(crate) mod exec;
pub(crate) mod files;
pub(crate) mod lifecycle;
pub(crate) mod log_archive;
pub(crate) mod log_forwarding;
pub(crate) mod logs;
mod operations;
pub(crate) mod stats;
pub mod terminal;
mod traffic;

use crate::base::Base;

/// The containers of a host. Wherever a method takes a container, that is a name, an ID or the
/// beginning of an ID.
#[derive(Debug, Clone, Copy)]
pub struct Containers<'a> {
    base: &'a Base,
}

impl<'a> Containers<'a> {
    pub(crate) fn new(base: &'a Base) -> Self {
        Self { base }
    }
}

/// The logs of the containers of a host, and those that it keeps of removed tasks.
#[derive(Debug, Clone, Copy)]
pub struct Logs<'a> {
    base: &'a Base,
}

impl<'a> Logs<'a> {
    pub(crate) fn new(base: &'a Base) -> Self {
        Self { base }
    }
}
