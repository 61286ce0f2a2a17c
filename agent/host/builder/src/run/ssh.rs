//! Forwards an SSH agent to a command. The agent's own socket can't be mounted, because the mount
//! has its own owner and mode.

use std::fs::File;
use std::io;
use std::net::Shutdown;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;

use sys::files::beneath;

use crate::client::Client;
use crate::error::{Error, Result};

/// A socket whose connections are forwarded to an agent.
pub(super) struct Agent {
    listener: UnixListener,
    upstream: Upstream,
}

/// Where an agent is.
pub(super) enum Upstream {
    Socket(PathBuf),
    /// An agent at the client, with the ID that it has there.
    Client(Arc<dyn Client>, String),
}

impl Upstream {
    /// Returns the agent at `socket`, or else at `$SSH_AUTH_SOCK`.
    pub(super) fn socket(socket: Option<&Path>) -> Result<Upstream> {
        let from_environment = || std::env::var_os("SSH_AUTH_SOCK").map(PathBuf::from);
        let Some(agent) = socket.map(Path::to_owned).or_else(from_environment) else {
            return Err(Error::Invalid(
                "SSH_AUTH_SOCK is not set; start ssh-agent, and with sudo use --preserve-env=SSH_AUTH_SOCK"
                    .to_owned(),
            ));
        };
        let metadata = agent.metadata().map_err(Error::io("find", &agent))?;
        if !metadata.file_type().is_socket() {
            return Err(Error::Invalid(format!(
                "{} is not the socket of an SSH agent; if it is a key, load it with ssh-add and use --ssh default",
                agent.display()
            )));
        }
        Ok(Upstream::Socket(agent))
    }
}

impl Agent {
    /// Listens on `name` in `directory`.
    pub(super) fn listen(upstream: Upstream, directory: &Path, name: &str) -> Result<Agent> {
        let listen = || -> io::Result<UnixListener> {
            // The whole path may be too long for the address of a socket.
            let directory = File::open(directory)?;
            let listener = UnixListener::bind(beneath(&directory, name))?;
            listener.set_nonblocking(true)?;
            Ok(listener)
        };
        let listener = listen().map_err(Error::io("create a socket in", directory))?;
        Ok(Agent { listener, upstream })
    }

    /// Forwards the connections that are waiting. If the agent doesn't answer, the command sees a
    /// closed connection.
    pub(super) fn accept(&self) {
        while let Ok((client, _)) = self.listener.accept() {
            let _ = match &self.upstream {
                Upstream::Client(owner, id) => owner.forward_agent(id, client),
                Upstream::Socket(path) => UnixStream::connect(path).and_then(|agent| {
                    forward(client.try_clone()?, agent.try_clone()?)?;
                    forward(agent, client)
                }),
            };
        }
    }
}

impl AsFd for Agent {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.listener.as_fd()
    }
}

/// The thread ends with the connection.
fn forward(mut from: UnixStream, mut to: UnixStream) -> io::Result<()> {
    let copy = move || {
        let _ = io::copy(&mut from, &mut to);
        let _ = to.shutdown(Shutdown::Write);
    };
    thread::Builder::new().spawn(copy).map(drop)
}
