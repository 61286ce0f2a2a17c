//! The two types through which callers reach the copies of volumes.

use crate::base::Base;

/// The snapshots and replicas on a host, and the operations that exchange them with its volumes.
#[derive(Debug, Clone, Copy)]
pub struct Copies<'a> {
    pub(super) base: &'a Base,
}

impl<'a> Copies<'a> {
    pub(crate) fn new(base: &'a Base) -> Self {
        Self { base }
    }
}

/// The backups of a host's volumes.
#[derive(Debug, Clone, Copy)]
pub struct Backups<'a> {
    pub(super) base: &'a Base,
}

impl<'a> Backups<'a> {
    pub(crate) fn new(base: &'a Base) -> Self {
        Self { base }
    }
}
