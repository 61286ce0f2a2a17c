//! `minictl internal forwarded`: a command that was typed on another machine.

use std::ffi::OsString;
use std::io;
use std::os::fd::AsRawFd;

/// Run the command line that the relay passes on
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Descriptor of the connection to the caller
    descriptor: i32,
}

impl Args {
    /// Connects to the caller, and returns its command line.
    pub(crate) fn receive(&self) -> io::Result<Vec<OsString>> {
        let socket = sys::process::inherited()?
            .into_iter()
            .find(|descriptor| descriptor.as_raw_fd() == self.descriptor);
        // The clone is closed when another program is executed.
        crate::caller::replay(
            socket
                .ok_or(io::ErrorKind::NotConnected)?
                .try_clone()?
                .into(),
        )
    }
}
