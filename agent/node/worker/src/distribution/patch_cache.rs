//! The patches that this node has made or received lately, so that it can pass them on.

use std::collections::BTreeMap;
use std::fs::File;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use engine::Digest;

/// How long a patch is kept for the next node that asks for it.
const KEEP_TIME: Duration = Duration::from_secs(120);

/// Files without names, by the digests of their base and their blob.
#[derive(Default)]
pub(super) struct PatchCache(Mutex<BTreeMap<(Digest, Digest), Weak<File>>>);

impl PatchCache {
    pub(super) fn find(&self, base: &Digest, blob: &Digest) -> Option<Arc<File>> {
        let patches = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        patches.get(&(base.clone(), blob.clone()))?.upgrade()
    }

    pub(super) fn keep(&self, base: Digest, blob: Digest, patch: Arc<File>) {
        let mut patches = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        patches.retain(|_, patch| patch.strong_count() > 0);
        patches.insert((base, blob), Arc::downgrade(&patch));

        tokio::spawn(async move {
            tokio::time::sleep(KEEP_TIME).await;
            drop(patch);
        });
    }
}
