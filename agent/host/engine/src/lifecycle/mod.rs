//! The life of a container: creation, start, changes, stop, restart, removal, and recovery.

pub(crate) mod boot;
pub(crate) mod change;
pub(crate) mod create;
pub(crate) mod handover;
pub(crate) mod heal;
pub(crate) mod launch;
pub(crate) mod orphan;
pub(crate) mod remove;
pub(crate) mod restart;
pub(crate) mod start;
pub(crate) mod stop;
#[cfg(test)]
mod tests;
pub(crate) mod update;
