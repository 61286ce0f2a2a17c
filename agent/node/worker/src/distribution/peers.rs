//! Lets a pull from a registry take its layers from other nodes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use engine::{Digest, Peers};
use futures_util::future::BoxFuture;

use super::download::DownloadSlot;
use super::state::{Distribution, SharedBlobs, lock};

impl Distribution {
    /// Returns the other nodes as sources for one pull of a task's image. Drop them when the pull
    /// has ended.
    pub(crate) fn peers(self: &Arc<Self>, image: &str) -> Arc<dyn Peers> {
        Arc::new(SharedPull {
            distribution: self.clone(),
            offer: self.offer(image),
            slots: Mutex::default(),
        })
    }
}

#[derive(Debug)]
struct SharedPull {
    distribution: Arc<Distribution>,
    offer: Arc<SharedBlobs>,
    /// The layers that this node downloads from the registry while others wait.
    slots: Mutex<BTreeMap<Digest, DownloadSlot>>,
}

impl Peers for SharedPull {
    fn fetch<'a>(&'a self, digest: &'a Digest, size: u64) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            match self.distribution.download(&self.offer, digest, size).await {
                Ok(Some(slot)) => drop(lock(&self.slots).insert(digest.clone(), slot)),
                Ok(None) => {}
                // For example, the leader is lost.
                Err(error) => tracing::debug!(%digest, %error, "this layer is not shared"),
            }
        })
    }

    fn announce<'a>(&'a self, digest: &'a Digest) -> BoxFuture<'a, ()> {
        let slot = lock(&self.slots).remove(digest);
        Box::pin(async move {
            if let Some(slot) = slot {
                slot.finish().await;
            }
        })
    }
}
