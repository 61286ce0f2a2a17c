//! The life of a container: creation, start, changes, stop, restart and removal.

pub(crate) mod boot;
pub(crate) mod change;
pub(crate) mod connect;
pub(crate) mod create;
mod finish;
pub(crate) mod launch;
pub(crate) mod operation;
pub(crate) mod process;
pub(crate) mod remove;
pub(crate) mod reuse;
pub(crate) mod start;
pub(crate) mod stop;
#[cfg(test)]
mod tests;
pub(crate) mod update;
