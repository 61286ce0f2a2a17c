//! Clients that have attached to a container before its start, as `docker run` does. The start
//! connects them, so they miss no output.

use std::sync::Mutex;

use engine::{AttachClient, Engine};
use tokio::sync::oneshot;

use crate::lock;

/// The streams of a container, for a client that has waited for them.
#[derive(Debug)]
pub(crate) struct Attached {
    pub(crate) streams: AttachClient,
    /// The container was started with these streams. When they are closed, its monitor closes
    /// standard input.
    pub(crate) is_first: bool,
}

/// The waiting clients, with the IDs of their containers.
#[derive(Debug, Default)]
pub(crate) struct PendingAttaches(Mutex<Vec<(String, oneshot::Sender<Attached>)>>);

impl PendingAttaches {
    /// Adds a client. Dropping the receiver withdraws it.
    pub(crate) fn add(&self, id: &str) -> oneshot::Receiver<Attached> {
        let (sender, receiver) = oneshot::channel();
        let mut clients = lock(&self.0);
        clients.retain(|(_, client)| !client.is_closed());
        clients.push((id.to_owned(), sender));
        receiver
    }

    /// Removes and returns the clients that wait for a container, the earliest first.
    pub(crate) fn take(&self, id: &str) -> Vec<oneshot::Sender<Attached>> {
        let mut clients = lock(&self.0);
        let taken = clients.extract_if(.., |(container, _)| container == id);
        let taken = taken.map(|(_, client)| client);
        taken.filter(|client| !client.is_closed()).collect()
    }
}

/// Connects clients to a container that was started without them.
pub(crate) fn connect(engine: &Engine, id: &str, clients: Vec<oneshot::Sender<Attached>>) {
    for client in clients {
        // If it has exited already, the client sees the end of the stream.
        if let Ok(streams) = engine.containers().attach(id) {
            let _ = client.send(Attached {
                streams,
                is_first: false,
            });
        }
    }
}
