//! `minictl system dial-stdio`: what `docker -H ssh://HOST` runs on that host, by the name
//! `docker`.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;

use rustix::net::{Shutdown, shutdown};

use crate::failure::Outcome;

/// Until the server closes the connection.
pub(crate) fn dial() -> Outcome {
    let host =
        std::env::var("DOCKER_HOST").unwrap_or_else(|_| "unix:///run/docker.sock".to_owned());
    let path = host
        .strip_prefix("unix://")
        .ok_or_else(|| format!("DOCKER_HOST must be unix://PATH here, not {host}"))?;
    let socket = UnixStream::connect(path).map_err(|error| format!("can't connect to {path}: {error}; run `systemctl enable --now mini-docker.socket`, and be root or in the group mini"))?;
    connect_stdio(socket.into())
}

/// Connects standard input and output to a socket, until its other end closes it.
pub(crate) fn connect_stdio(socket: OwnedFd) -> Outcome {
    let socket = File::from(socket);
    let input = socket.try_clone()?;
    std::thread::spawn(move || {
        let relayed = relay(io::stdin(), &input);
        relayed.and(shutdown(&input, Shutdown::Write).map_err(io::Error::from))
    });
    // `Stdout` would hold back what has no line end.
    relay(
        socket,
        File::from(io::stdout().as_fd().try_clone_to_owned()?),
    )?;
    Ok(0)
}

/// `io::copy` would use splice(2), which keeps a pipe locked while it waits for the socket.
fn relay(mut from: impl Read, mut to: impl Write) -> io::Result<()> {
    let mut buffer = [0; 32 << 10];
    loop {
        match from.read(&mut buffer)? {
            0 => return Ok(()),
            length => to.write_all(&buffer[..length])?,
        }
    }
}
