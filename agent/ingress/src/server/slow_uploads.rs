//! The limit on requests that wait for the rest of their body. Each holds a connection to a task, and about 65 KB of memory.

use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use connections::{Client, Connections};

use crate::backend::lock;
use crate::upload::Progress;

/// The maximum number of slow uploads of one client.
const SHARE: usize = 250;
/// An upload is slow if it waits for its client after this time.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The slow uploads of all clients.
#[derive(Debug, Default)]
pub(crate) struct SlowUploads(Mutex<Connections<Client, Arc<Progress>>>);

/// Counts an upload as slow until it is dropped.
struct Entry<'a> {
    uploads: &'a SlowUploads,
    number: u64,
}

impl SlowUploads {
    /// Watches an upload. Returns only if it has to make room for another one of the same client.
    pub(crate) async fn evicted(&self, client: Client, upload: Arc<Progress>) {
        let mut entry: Option<Entry<'_>> = None;
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            match &entry {
                _ if upload.done() => break,
                Some(entry) if lock(&self.0).get(entry.number).is_none() => return,
                None if upload.waits_for_client() => entry = Some(self.add(client, upload.clone())),
                _ => {}
            }
        }
        drop(entry);
        pending().await
    }

    /// Adds an upload. A client that has its share loses the one that has been silent for longest.
    fn add(&self, client: Client, upload: Arc<Progress>) -> Entry<'_> {
        let mut all = lock(&self.0);
        if all.count(&client) >= SHARE {
            let own = all
                .starting_at(0)
                .filter(|(_, holder, _)| **holder == client);
            let silent = own.min_by_key(|(.., upload)| (!upload.done(), upload.moved()));
            if let Some((number, ..)) = silent {
                all.remove(number);
            }
        }
        Entry {
            uploads: self,
            number: all.add(client, upload),
        }
    }
}

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        lock(&self.uploads.0).remove(self.number);
    }
}
