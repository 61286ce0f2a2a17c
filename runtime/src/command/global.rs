//! What all commands share: the global options and standard output.

use std::io::Write;

use crate::error::{Error, Result};
use crate::options::CgroupDriver;
use crate::runtime::Runtime;

/// The global options.
#[derive(Debug)]
pub(super) struct Global {
    /// The runtime with the containers.
    pub(super) runtime: Runtime,
    pub(super) cgroup_driver: CgroupDriver,
}

/// Prints to standard output. A closed pipe is not an error.
pub(super) fn print(text: &str) -> Result<i32> {
    let mut output = std::io::stdout().lock();
    match output
        .write_all(text.as_bytes())
        .and_then(|()| output.flush())
    {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
            Err(Error::sys("write to", "standard output")(error))
        }
        _ => Ok(0),
    }
}
