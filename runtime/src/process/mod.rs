//! Processes of a container: how they are created, and what they do before they execute the
//! program.

pub(crate) mod barrier;
pub(crate) mod enter;
pub(crate) mod exec;
pub(crate) mod init;
pub(crate) mod program;
pub(crate) mod spawn;
pub(crate) mod start;
pub(crate) mod sync;
