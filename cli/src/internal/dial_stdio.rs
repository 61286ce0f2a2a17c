//! `minictl internal dial-stdio`: the remote end of an ssh connection to the daemon.

use std::os::unix::net::UnixStream;

use crate::context::Context;
use crate::failure::Outcome;
use crate::remote::Endpoint;
use crate::system::dial_stdio::connect_stdio;

/// Connect standard input and output to the daemon's socket
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

/// Until the daemon closes the connection.
pub(super) fn dial(_: &Args, context: &Context) -> Outcome {
    let path = context.own_socket();
    connect_stdio(
        UnixStream::connect(&path).map_err(|error| Endpoint::Unix(path).explain(error.kind()))?,
    )
}
