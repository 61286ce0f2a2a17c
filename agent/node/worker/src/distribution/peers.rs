//! Lets a pull from a registry take its layers from other nodes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use engine::{Digest, Peers};
use futures_util::future::BoxFuture;

use super::download::Turn;
use super::state::{Distribution, Offer, lock};

impl Distribution {
    /// Returns the other nodes as sources for one pull of a task's image. Drop them when the pull
    /// has ended.
    pub(crate) fn peers(self: &Arc<Self>, image: &str) -> Arc<dyn Peers> {
        Arc::new(SharedPull {
            distribution: self.clone(),
            offer: self.offer(image),
            turns: Mutex::default(),
        })
    }
}

#[derive(Debug)]
struct SharedPull {
    distribution: Arc<Distribution>,
    offer: Arc<Offer>,
    /// The layers that this node downloads from the registry while others wait.
    turns: Mutex<BTreeMap<Digest, Turn>>,
}

impl Peers for SharedPull {
    fn fetch<'a>(&'a self, digest: &'a Digest, size: u64) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            match self.distribution.download(&self.offer, digest, size).await {
                Ok(Some(turn)) => drop(lock(&self.turns).insert(digest.clone(), turn)),
                Ok(None) => {}
                // For example, the leader is lost.
                Err(error) => tracing::debug!(%digest, %error, "this layer is not shared"),
            }
        })
    }

    fn announce<'a>(&'a self, digest: &'a Digest) -> BoxFuture<'a, ()> {
        let turn = lock(&self.turns).remove(digest);
        Box::pin(async move {
            if let Some(turn) = turn {
                turn.finish().await;
            }
        })
    }
}
