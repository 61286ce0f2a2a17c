//! `minictl internal forwarded`: a command that was typed on another machine.

use remote::Caller;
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
    /// Returns the caller and its command line.
    pub(crate) fn receive(&self) -> io::Result<(Caller, Vec<OsString>)> {
        let socket = sys::process::inherited()?
            .into_iter()
            .find(|descriptor| descriptor.as_raw_fd() == self.descriptor);
        // The clone is closed when another program is executed.
        Caller::receive(
            socket
                .ok_or(io::ErrorKind::NotConnected)?
                .try_clone()?
                .into(),
        )
    }
}
