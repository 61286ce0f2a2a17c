//! `minictl internal dial-stdio`: the remote end of an ssh connection to the daemon, or to the page
//! of `ui --web`.

use std::net::{Ipv4Addr, TcpStream};
use std::os::unix::net::UnixStream;

use client::Endpoint;

use crate::commands::system::dial_stdio::connect_stdio;
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Connect standard input and output to the daemon's socket
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Connect them to this port of the loopback address instead
    #[arg(long)]
    port: Option<u16>,
}

/// Until the other end closes the connection.
pub(super) fn dial(args: &Args, invocation: &Invocation) -> Outcome {
    if let Some(port) = args.port {
        let socket = TcpStream::connect((Ipv4Addr::LOCALHOST, port))
            .map_err(|error| format!("connect to port {port}: {error}"))?;
        return connect_stdio(socket.into());
    }
    let path = invocation.own_socket();
    let socket =
        UnixStream::connect(&path).map_err(|error| Endpoint::Unix(path).explain(error.kind()))?;
    connect_stdio(socket.into())
}
