//! `minictl internal dial-stdio`: the remote end of an ssh connection to the daemon.

use std::os::unix::net::UnixStream;

use client::Endpoint;

use crate::commands::system::dial_stdio::connect_stdio;
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Connect standard input and output to the daemon's socket
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

/// Until the daemon closes the connection.
pub(super) fn dial(_: &Args, invocation: &Invocation) -> Outcome {
    let path = invocation.own_socket();
    connect_stdio(
        UnixStream::connect(&path).map_err(|error| Endpoint::Unix(path).explain(error.kind()))?,
    )
}
