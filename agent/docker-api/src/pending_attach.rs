//! Clients that have attached to a container before its start, as `docker run` does. The start connects them, so they miss no output.

use std::sync::Mutex;

use engine::AttachClient;
use tokio::sync::oneshot;

use crate::lock;

/// The waiting clients, with the IDs of their containers.
#[derive(Debug, Default)]
pub(crate) struct PendingAttaches(Mutex<Vec<(String, oneshot::Sender<AttachClient>)>>);

impl PendingAttaches {
    /// Adds a client. Dropping the receiver withdraws it.
    pub(crate) fn add(&self, id: &str) -> oneshot::Receiver<AttachClient> {
        let (sender, receiver) = oneshot::channel();
        let mut clients = lock(&self.0);
        clients.retain(|(_, client)| !client.is_closed());
        clients.push((id.to_owned(), sender));
        receiver
    }

    /// Removes and returns the clients that wait for a container, the earliest first.
    pub(crate) fn take(&self, id: &str) -> Vec<oneshot::Sender<AttachClient>> {
        let mut clients = lock(&self.0);
        let taken = clients.extract_if(.., |(container, _)| container == id);
        let taken = taken.map(|(_, client)| client);
        taken.filter(|client| !client.is_closed()).collect()
    }

    /// Connects the clients that wait for a container, which was started without them.
    pub(crate) fn connect(&self, engine: &engine::Engine, id: &str) {
        for client in self.take(id) {
            // If it has exited already, the client sees the end of the stream.
            if let Ok(streams) = engine.attach(id) {
                let _ = client.send(streams);
            }
        }
    }
}
