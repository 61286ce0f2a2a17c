//! One process takes another one's place: it gets the listening sockets, so that no connection is
//! refused.

use std::collections::BTreeMap;
use std::io;
use std::net::TcpListener;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;
use std::time::Duration;

use tokio::net::UnixStream;
use tokio::time::timeout;

use super::state::State;
use crate::config::Config;
use crate::protocol::{
    HandoverState, Reply, Request, SOCKETS_PER_MESSAGE, receive, receive_sockets, send,
    send_sockets,
};

/// How long either side waits for the other.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(10);

/// The state that the old process hands over.
pub(crate) struct InheritedState {
    pub(crate) config: Config,
    pub(crate) sockets: BTreeMap<u16, TcpListener>,
    pub(crate) old: OldProcess,
}

/// The old process, which serves until it is told that the new one does.
pub(crate) struct OldProcess(UnixStream);

/// Asks the process at this socket to hand over.
pub(crate) async fn ask(socket: &Path) -> io::Result<InheritedState> {
    let exchange = async {
        let mut stream = UnixStream::connect(socket).await?;
        send(&mut stream, &Request::TakeOver).await?;
        let handed = match receive(&mut stream).await? {
            Some(Reply::Handed(handed)) => handed,
            Some(Reply::Refused(reason)) => return Err(io::Error::other(reason)),
            _ => return Err(io::ErrorKind::UnexpectedEof.into()),
        };
        let mut sockets = Vec::new();
        while sockets.len() < handed.ports.len() {
            let received = receive_sockets(&stream).await?;
            if received.is_empty() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            sockets.extend(received);
        }
        Ok(InheritedState {
            config: handed.config,
            sockets: handed
                .ports
                .into_iter()
                .zip(sockets.into_iter().map(TcpListener::from))
                .collect(),
            old: OldProcess(stream),
        })
    };
    timeout(HANDOVER_TIMEOUT, exchange)
        .await
        .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
        .map_err(|error| {
            io::Error::new(
                error.kind(),
                format!("replace the process at {}: {error}", socket.display()),
            )
        })
}

impl OldProcess {
    /// Tells the old process to stop, now that the new one serves.
    pub(crate) async fn confirm(mut self) -> io::Result<()> {
        let confirmed = async {
            send(&mut self.0, &Request::Serving).await?;
            receive::<Reply>(&mut self.0).await
        };
        match timeout(HANDOVER_TIMEOUT, confirmed).await {
            Ok(Ok(Some(Reply::Stopping))) => Ok(()),
            Ok(Err(error)) => Err(error),
            _ => Err(io::Error::other("the old process did not stop")),
        }
    }
}

/// Hands everything to the process at the other end. Returns once that serves; if it fails, this
/// one goes on as before.
pub(crate) async fn hand(mut stream: UnixStream, state: &State) -> io::Result<()> {
    let handed = async {
        let sockets = state.sockets();
        let message = HandoverState {
            config: state.config().clone(),
            ports: sockets.iter().map(|(port, _)| *port).collect(),
        };
        send(&mut stream, &Reply::Handed(Box::new(message))).await?;
        for chunk in sockets.chunks(SOCKETS_PER_MESSAGE) {
            let descriptors: Vec<BorrowedFd<'_>> =
                chunk.iter().map(|(_, socket)| socket.as_fd()).collect();
            send_sockets(&stream, &descriptors).await?;
        }
        match receive(&mut stream).await? {
            Some(Request::Serving) => send(&mut stream, &Reply::Stopping).await,
            _ => Err(io::Error::other("the new process gave up")),
        }
    };
    timeout(HANDOVER_TIMEOUT, handed)
        .await
        .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}
