//! The limit on uploads: requests whose body has not arrived completely.
//!
//! An upload that is being forwarded holds a connection to a task, and about 65 KB. Each client has
//! a share of those. Its other uploads wait in a short queue, where they take less, until one is
//! complete or has stalled.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use connections::Client;
use tokio::sync::oneshot;

use crate::mutex::lock;
use crate::upload::Progress;

/// The number of uploads of one client that are forwarded at once.
const FORWARDED: usize = 128;
/// The number of uploads of one client, including those in its queue.
const ALL: usize = 512;
/// An upload counts once more for each this many bytes of headers and body that it holds.
const BYTES_PER_UNIT: usize = 24 << 10;
/// How often an upload checks its own progress.
const CHECK_INTERVAL: Duration = Duration::from_millis(25);
/// An upload has stalled if it waits for the same data at so many checks in a row. Checks are
/// counted, not time: when a thread is slow, the data may have arrived long before it is read.
const STALLED_CHECKS: u32 = 5;

/// The uploads of all clients, each client's in order of arrival.
#[derive(Debug, Default)]
pub(crate) struct Uploads(Mutex<HashMap<Client, Vec<Entry>>>);

#[derive(Debug)]
struct Entry {
    progress: Arc<Progress>,
    units: usize,
    /// Admits the upload; `None` once it is admitted.
    admit: Option<oneshot::Sender<()>>,
}

/// An upload that counts against its client's share until this is dropped.
pub(crate) struct UploadPermit<'a> {
    uploads: &'a Uploads,
    client: Client,
    progress: Arc<Progress>,
    admitted: oneshot::Receiver<()>,
}

impl Uploads {
    /// Adds an upload that holds `held` bytes of headers and body. Returns `None` if its client's
    /// queue is full.
    pub(crate) fn add(
        &self,
        client: Client,
        progress: Arc<Progress>,
        held: usize,
    ) -> Option<UploadPermit<'_>> {
        let units = 1 + held / BYTES_PER_UNIT;
        let mut all = lock(&self.0);
        let own = all.entry(client).or_default();
        if units + own.iter().map(|entry| entry.units).sum::<usize>() > ALL {
            return None;
        }
        let (sender, admitted) = oneshot::channel();
        own.push(Entry {
            progress: progress.clone(),
            units,
            admit: Some(sender),
        });
        admit(own);
        Some(UploadPermit {
            uploads: self,
            client,
            progress,
            admitted,
        })
    }
}

/// Admits the first uploads of a client, as many as its share allows.
fn admit(own: &mut [Entry]) {
    let mut units = 0;
    for entry in own {
        units += entry.units;
        if units > FORWARDED {
            break;
        }
        if let Some(sender) = entry.admit.take() {
            let _ = sender.send(());
        }
    }
}

impl UploadPermit<'_> {
    /// Waits until the upload may be forwarded.
    pub(crate) async fn admitted(&mut self) {
        let _ = (&mut self.admitted).await;
    }

    /// Watches an upload while it is forwarded. Returns only if it has stalled and must make room
    /// for one in the queue.
    pub(crate) async fn evicted(self) {
        let mut last = None;
        let mut checks = 0;
        while !self.progress.done() {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let since = self.progress.waiting_since();
            checks = if since == last { checks + 1 } else { 1 };
            last = since;
            if since.is_some_and(|since| checks >= STALLED_CHECKS && self.make_room(since)) {
                return;
            }
        }
        // A complete upload only waits for its response.
        drop(self);
        std::future::pending().await
    }

    /// Gives up the upload's place if more uploads are queued than have been silent for longer.
    fn make_room(&self, since: u64) -> bool {
        let mut all = lock(&self.uploads.0);
        let Some(own) = all.get_mut(&self.client) else {
            return false;
        };
        let queued = own.iter().filter(|entry| entry.admit.is_some());
        let silent = own
            .iter()
            .filter_map(|entry| entry.progress.waiting_since());
        let is_needed = queued.count() > silent.filter(|other| *other < since).count();
        if is_needed {
            self.leave(own);
        }
        is_needed
    }

    fn leave(&self, own: &mut Vec<Entry>) {
        own.retain(|entry| !Arc::ptr_eq(&entry.progress, &self.progress));
        admit(own);
    }
}

impl Drop for UploadPermit<'_> {
    fn drop(&mut self) {
        let mut all = lock(&self.uploads.0);
        if let Some(own) = all.get_mut(&self.client) {
            self.leave(own);
            if own.is_empty() {
                all.remove(&self.client);
            }
        }
    }
}
