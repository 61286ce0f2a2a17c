//! Lets a build on another host use the SSH agents that its command names. The messages of the
//! agent protocol (draft-ietf-sshm-ssh-agent) travel as requests of the command, so that it needs
//! no `ForwardAgent`, and also works with sudo.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use crate::wire::{CallerRequest, read_block, write_block};
use crate::{Error, Link};

/// The types of the messages that are passed on: list the keys, sign, and the extensions with which
/// ssh says where it logs in. The server can't add, remove or lock keys.
const ALLOWED: [u8; 3] = [11, 13, 27];
/// `SSH_AGENT_FAILURE`, the answer to all others.
const FAILURE: u8 = 5;

/// The agents that the client has offered, and the server's connections to them.
#[derive(Debug, Default)]
pub(crate) struct Agents {
    /// The sockets by their IDs. `None` stands for `$SSH_AUTH_SOCK`.
    pub(crate) sockets: BTreeMap<String, Option<PathBuf>>,
    connections: BTreeMap<u64, UnixStream>,
}

impl Agents {
    /// Returns the agent's answer to a message. Without a message, it only checks that the agent
    /// can be reached, and closes the connection.
    pub(crate) fn pass_on(
        &mut self,
        id: &str,
        connection: u64,
        message: Option<&[u8]>,
    ) -> Result<Vec<u8>, Error> {
        let socket = self.sockets.get(id).ok_or_else(|| {
            format!(
                "the other host has asked for the SSH agent {id}, which this command doesn't name"
            )
        })?;
        let agent = match self.connections.entry(connection) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(new) => new.insert(connect(socket.as_deref())?),
        };
        match message {
            None => {
                self.connections.remove(&connection);
                Ok(Vec::new())
            }
            Some(message @ [kind, ..]) if ALLOWED.contains(kind) => {
                write_block(agent, message)?;
                Ok(read_block(agent)?)
            }
            Some(_) => Ok(vec![FAILURE]),
        }
    }
}

fn connect(socket: Option<&Path>) -> Result<UnixStream, Error> {
    let from_environment = || client::variable("SSH_AUTH_SOCK").map(PathBuf::from);
    let path = socket.map(Path::to_owned).or_else(from_environment);
    let path = path.ok_or_else(|| {
        Error::refused("SSH_AUTH_SOCK is not set on your machine; start ssh-agent")
    })?;
    UnixStream::connect(&path).map_err(|error| {
        let path = path.display();
        format!("connect to the SSH agent {path}: {error}; if it is a key, load it with ssh-add and use --ssh default").into()
    })
}

/// The server's connection to an agent of the client.
pub(crate) struct AgentConnection {
    id: String,
    number: u64,
}

impl AgentConnection {
    /// Chooses a number for a connection. The client opens it at the first request.
    pub(crate) fn new(id: &str) -> AgentConnection {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        AgentConnection {
            id: id.to_owned(),
            number: NEXT.fetch_add(1, Ordering::Relaxed),
        }
    }

    /// Answers the messages of a command of the build, until that closes its socket.
    pub(crate) fn serve(self, mut socket: UnixStream, link: &Link) -> io::Result<()> {
        while let Ok(message) = read_block(&mut socket) {
            if write_block(&mut socket, &self.ask(Some(message), link)?).is_err() {
                break;
            }
        }
        self.close(link)
    }

    /// Closes the connection. It fails if the client can't reach the agent.
    pub(crate) fn close(self, link: &Link) -> io::Result<()> {
        self.ask(None, link).map(drop)
    }

    fn ask(&self, message: Option<Vec<u8>>, link: &Link) -> io::Result<Vec<u8>> {
        link.ask(&CallerRequest::Agent {
            id: self.id.clone(),
            connection: self.number,
            message,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn the_other_host_can_only_use_the_keys_of_a_named_agent() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("agent");
        let listener = UnixListener::bind(&path).unwrap();
        let echo = std::thread::spawn(move || {
            let (mut socket, _) = listener.accept().unwrap();
            let mut received = Vec::new();
            while let Ok(message) = read_block(&mut socket) {
                write_block(&mut socket, &message).unwrap();
                received.push(message);
            }
            received
        });
        let mut agents = Agents::default();
        agents.sockets.insert("work".to_owned(), Some(path));

        assert!(agents.pass_on("default", 1, Some(&[11])).is_err());
        assert_eq!(agents.pass_on("work", 1, Some(&[11])).unwrap(), [11]);
        let remove_all_keys = [19];
        let answer = agents.pass_on("work", 1, Some(&remove_all_keys));
        assert_eq!(answer.unwrap(), [FAILURE]);
        agents.pass_on("work", 1, None).unwrap();
        assert_eq!(echo.join().unwrap(), [[11]]);
    }
}
