//! The state that the parts of the distribution share.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Instant;

use api::v1::images_client::ImagesClient;
use api::v1::{BlobName, DownloadSource, ImageDownload};
use engine::{Digest, Engine};
use tokio::sync::{Notify, watch};
use tonic::Status;
use tonic::transport::Channel;

use super::patch_cache::PatchCache;
use crate::failure::Failure;
use crate::turns::{Locks, Party};

/// Opens a channel to the image port of another node.
pub type Dial = Arc<dyn Fn(&DownloadSource) -> Result<Channel, Status> + Send + Sync>;

/// Downloads layers from other nodes, sends them layers, and keeps this node's copies of the
/// cluster's images.
pub struct Distribution {
    engine: Arc<Engine>,
    /// The link of the latest session.
    pub(super) link: watch::Sender<Option<Link>>,
    offers: Mutex<Vec<Weak<SharedBlobs>>>,
    /// Lets each party fetch one image of the cluster at a time.
    pub(super) parties: Locks<Party>,
    /// Held while the image with this manifest is fetched, so that tasks and rollouts that need the
    /// same image don't unpack it twice.
    pub(super) fetching: Locks<String>,
    /// Counts the tasks and pushes that have needed an image. An order to remove images is void if
    /// it has grown since they were listed.
    pub(super) uses: tokio::sync::Mutex<u64>,
    /// Notified when this node has another image of the cluster.
    pub(super) changed: Notify,
    pub(super) patches: PatchCache,
    /// Held while a patch is made or applied, which takes up to 60 MB of memory.
    pub(super) patching: Arc<tokio::sync::Mutex<()>>,
}

/// The connections to the leader and to other nodes.
#[derive(Clone)]
pub(super) struct Link {
    pub(super) leader: ImagesClient<Channel>,
    pub(super) dial: Dial,
}

/// The blobs of an image that is not complete on this node yet. Other nodes may download them for
/// as long as this exists.
#[derive(Debug)]
pub(super) struct SharedBlobs {
    pub(super) image: String,
    digests: Mutex<BTreeSet<Digest>>,
    progress: Mutex<Progress>,
}

/// How much of an image has come from other nodes.
#[derive(Debug, Default)]
struct Progress {
    /// The bytes that this node has, and all bytes, of each blob that it lacked.
    blobs: BTreeMap<Digest, (u64, u64)>,
    /// When the first bytes arrived.
    began: Option<Instant>,
    /// The bytes since then, without those of an earlier attempt.
    received: u64,
}

impl SharedBlobs {
    pub(super) fn add(&self, digest: &Digest) {
        lock(&self.digests).insert(digest.clone());
    }

    pub(super) fn contains(&self, digest: &Digest) -> bool {
        lock(&self.digests).contains(digest)
    }

    pub(super) fn name_of(&self, digest: &Digest) -> BlobName {
        BlobName {
            image: self.image.clone(),
            digest: digest.to_string(),
        }
    }

    /// Notes that a blob of this size is to come from another node.
    pub(super) fn expect(&self, digest: &Digest, size: u64) {
        lock(&self.progress)
            .blobs
            .entry(digest.clone())
            .or_insert((0, size));
    }

    /// Notes that `length` bytes of a blob have arrived, and that it is now complete up to
    /// `offset`.
    pub(super) fn received(&self, digest: &Digest, length: usize, offset: u64) {
        let mut progress = lock(&self.progress);
        progress.began.get_or_insert_with(Instant::now);
        progress.received += length as u64;
        if let Some((bytes, _)) = progress.blobs.get_mut(digest) {
            *bytes = offset;
        }
    }

    fn download(&self) -> Option<ImageDownload> {
        let progress = lock(&self.progress);
        let rate = spec::units::rate(progress.received, progress.began?.elapsed());
        let download = ImageDownload {
            image: self.image.clone(),
            bytes: progress.blobs.values().map(|(bytes, _)| bytes).sum(),
            total_bytes: progress.blobs.values().map(|(_, size)| size).sum(),
            bytes_per_second: rate,
        };
        (rate > 0 && download.bytes < download.total_bytes).then_some(download)
    }
}

impl Distribution {
    pub(crate) fn new(engine: Arc<Engine>) -> Self {
        Distribution {
            engine,
            link: watch::Sender::new(None),
            offers: Mutex::default(),
            parties: Locks::default(),
            fetching: Locks::default(),
            uses: tokio::sync::Mutex::default(),
            changed: Notify::new(),
            patches: PatchCache::default(),
            patching: Arc::default(),
        }
    }

    /// Uses the channel of a new session from now on.
    pub fn connect(&self, managers: Channel, dial: Dial) {
        let leader = ImagesClient::new(managers);
        self.link.send_replace(Some(Link { leader, dial }));
    }

    pub(super) fn link(&self) -> Result<Link, Status> {
        let link = self.link.borrow().clone();
        link.ok_or_else(|| api::refusal::not_yet("this node has not reached a manager yet"))
    }

    /// Begins an offer without blobs.
    pub(super) fn offer(&self, image: &str) -> Arc<SharedBlobs> {
        let offer = Arc::new(SharedBlobs {
            image: image.to_owned(),
            digests: Mutex::default(),
            progress: Mutex::default(),
        });
        let mut offers = lock(&self.offers);
        offers.retain(|offer| offer.strong_count() > 0);
        offers.push(Arc::downgrade(&offer));
        offer
    }

    /// Returns the images that have been arriving from other nodes for over a second.
    pub fn downloads(&self) -> Vec<ImageDownload> {
        let offers = lock(&self.offers);
        let offers = offers.iter().filter_map(Weak::upgrade);
        offers.filter_map(|offer| offer.download()).collect()
    }

    pub(super) fn is_offered(&self, image: &str, digest: &Digest) -> bool {
        let offers = lock(&self.offers);
        let mut offers = offers.iter().filter_map(Weak::upgrade);
        offers.any(|offer| offer.image == image && offer.contains(digest))
    }

    /// Works with the image store, in a thread that may block.
    pub(super) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Engine) -> engine::Result<T> + Send + 'static,
    ) -> Result<T, Failure> {
        let engine = self.engine.clone();
        let done = api::simulation::spawn_blocking(move || work(&engine)).await;
        Ok(done.map_err(|_| Failure::Interrupted("the transfer of an image"))??)
    }
}

impl fmt::Debug for Distribution {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Distribution").finish_non_exhaustive()
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The reply to a caller when this node's store has failed.
pub(super) fn store_failed(failure: Failure) -> Status {
    Status::failed_precondition(failure.to_string())
}
