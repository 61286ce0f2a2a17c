//! The leader's memory of images: what nodes have reported, and who is downloading which blob.
//!
//! A new leader starts without it. Nodes report again, and the store says which nodes have complete
//! images.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use api::v1::BlobName;
use model::Node;
use orchestrator::images::downloads::{self, Downloads, Source};
use orchestrator::images::{self, Inventory};
use store::View;
use tokio::sync::{Notify, watch};

/// How long the holders of a blob are remembered after its last download.
const IDLE_TIME: Duration = Duration::from_secs(300);
/// The number of blobs above which those that nobody is downloading are forgotten.
const MAX_BLOBS: usize = 4096;

#[derive(Default)]
pub(crate) struct ImageTracker {
    /// The inventories, by node ID.
    inventories: Mutex<BTreeMap<String, Inventory>>,
    reported: Notify,
    /// Changes when nodes may have something to fetch or remove.
    work: watch::Sender<()>,
    /// The tracked blobs, by image and digest. The same layer in another image is tracked apart,
    /// because other nodes may have access to that one.
    blobs: Mutex<BTreeMap<(String, String), TrackedBlob>>,
}

struct TrackedBlob {
    downloads: Arc<watch::Sender<Downloads>>,
    last_used: Instant,
}

impl ImageTracker {
    /// What the nodes have reported last.
    pub(crate) fn inventories(&self) -> MutexGuard<'_, BTreeMap<String, Inventory>> {
        let inventories = self.inventories.lock();
        inventories.unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the inventory of a node.
    pub(crate) fn report(&self, node_id: &str, inventory: &Inventory) {
        let before = self
            .inventories()
            .insert(node_id.to_owned(), inventory.clone());
        if before.as_ref() != Some(inventory) {
            self.reported.notify_one();
        }
    }

    /// Returns when an inventory has changed.
    pub(crate) async fn reported(&self) {
        self.reported.notified().await;
    }

    /// Wakes the nodes that wait for something to fetch or remove.
    pub(crate) fn work(&self) -> &watch::Sender<()> {
        &self.work
    }

    /// Queues a node for a blob. The caller has checked that the node may have it.
    pub(crate) fn begin(&self, view: &View, node: &Node, blob: BlobName) -> Download {
        let (origin, holders) = downloads::known_sources(view, &blob.image, node);
        let mut blobs = self.blobs();
        let is_full = blobs.len() >= MAX_BLOBS;
        blobs.retain(|_, blob| {
            let is_recent = !is_full && blob.last_used.elapsed() < IDLE_TIME;
            is_recent || !blob.downloads.borrow().is_idle()
        });
        let tracked = blobs.entry((blob.image, blob.digest));
        let tracked = tracked.or_insert_with(|| TrackedBlob {
            downloads: Arc::new(watch::Sender::new(Downloads::new(origin.clone()))),
            last_used: Instant::now(),
        });
        tracked.last_used = Instant::now();
        let mut download = Download {
            downloads: tracked.downloads.clone(),
            number: 0,
        };
        let mut number = 0;
        download.change(view, |all| number = all.begin(&node.id, origin, holders));
        download.number = number;
        download
    }

    /// Whether `receiver` was told to download a blob from `sender`.
    pub(crate) fn is_sending(&self, blob: BlobName, sender: &str, receiver: &str) -> bool {
        let blobs = self.blobs();
        let tracked = blobs.get(&(blob.image, blob.digest));
        tracked.is_some_and(|blob| blob.downloads.borrow().is_sending(sender, receiver))
    }

    fn blobs(&self) -> MutexGuard<'_, BTreeMap<(String, String), TrackedBlob>> {
        self.blobs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One node's place in the queue for a blob. Others wait until it is ended with [`Download::end`].
pub(crate) struct Download {
    downloads: Arc<watch::Sender<Downloads>>,
    number: u64,
}

impl Download {
    /// Waits until it is this node's turn.
    pub(crate) async fn source(&self) -> Source {
        let mut changes = self.downloads.subscribe();
        loop {
            if let Some(source) = changes.borrow_and_update().source(self.number) {
                return source.clone();
            }
            // We hold the sender.
            let _ = changes.changed().await;
        }
    }

    /// Stops waiting for slow nodes.
    pub(crate) fn set_overdue(&self, view: &View) {
        self.change(view, |all| all.set_overdue(self.number));
    }

    /// Asks for another source.
    pub(crate) fn fail(&self, view: &View) {
        self.change(view, |all| all.fail(self.number));
    }

    pub(crate) fn end(self, view: &View, succeeded: bool) {
        self.change(view, |all| all.end(self.number, succeeded));
    }

    fn change(&self, view: &View, change: impl FnOnce(&mut Downloads)) {
        let is_up = |id: &str| {
            let node = view.nodes().get(id);
            node.is_some_and(|node| images::takes_part(node))
        };
        self.downloads.send_modify(|all| {
            change(all);
            all.assign(is_up);
        });
    }
}
