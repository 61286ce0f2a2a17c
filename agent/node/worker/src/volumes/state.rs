//! The state that the jobs share.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, Weak};

use api::v1::volumes_client::VolumesClient;
use engine::Engine;
use engine::copies::{Capture, Sender, StoredCopy};
use model::{StepReport, VolumeOrders};
use spec::volume::VolumeSpec;
use sys::watch::DirectoryCache;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tonic::Status;
use tonic::transport::Channel;

use crate::distribution::{Dial, lock};
use crate::failure::Failure;
use crate::local::pull::Pulls;

/// Carries out the managers' orders for this node's volumes, and holds the leases of its tasks.
pub struct Volumes {
    pub(super) engine: Arc<Engine>,
    pub(super) pulls: Arc<Pulls>,
    pub(super) node_id: String,
    /// The link of the latest session.
    pub(super) link: watch::Sender<Option<Link>>,
    /// `None` until the first ones have arrived.
    pub(super) orders: watch::Sender<Option<Arc<VolumeOrders>>>,
    pub(super) news: Mutex<VolumeActivity>,
    /// The volumes and copies of this host, as they were last read.
    pub(super) stored_copies: Arc<StoredCopies>,
    /// Notified when there is something to report at once.
    pub(super) changed: Notify,
    /// The senders, which know what the target of a move has, by the ID of the move.
    pub(super) senders: Mutex<BTreeMap<String, Sender>>,
    /// The copies that will become the snapshots before releases, by the ID of the operation.
    pub(super) copied_ahead: Mutex<BTreeMap<String, Capture>>,
    /// The captures that replication sends from, by the IDs of their volumes.
    pub(super) captures: Mutex<BTreeMap<Vec<String>, Weak<SharedCapture>>>,
    /// When a round of replication was last asked for ahead of its time.
    pub(super) flush_requested_at: watch::Sender<Option<Instant>>,
    /// For each replicated volume, by ID, the last such request that a round has followed.
    pub(super) flushed: watch::Sender<BTreeMap<String, Instant>>,
}

/// Lists the volumes and copies of this host, and reads their records only after a change.
pub(super) struct StoredCopies(Mutex<DirectoryCache<Vec<StoredCopy>>>);

impl StoredCopies {
    pub(super) fn list(&self, engine: &Engine) -> engine::Result<Vec<StoredCopy>> {
        lock(&self.0).get_or_read(|| engine.copies().list())
    }
}

/// A capture that replication lends to backups, so that the disk needs no room for another one.
pub(super) type SharedCapture = tokio::sync::Mutex<Option<Capture>>;

/// The connections to the leader and to other nodes.
#[derive(Clone)]
pub(super) struct Link {
    pub(super) leader: VolumesClient<Channel>,
    pub(super) dial: Dial,
}

/// What a report has besides the content of the disk.
#[derive(Clone, Default)]
pub(super) struct VolumeActivity {
    /// The reports of steps, by the ID of the operation.
    pub(super) steps: BTreeMap<String, StepReport>,
    /// The errors, by the ID of the volume.
    pub(super) errors: BTreeMap<String, String>,
    /// The sizes, by the ID of the volume.
    pub(super) sizes: BTreeMap<String, VolumeSize>,
    /// Why an image can't be pulled, by the ID of the volume and the name of the image.
    pub(super) image_errors: BTreeMap<(String, String), String>,
}

/// The result of measuring a volume.
#[derive(Clone, Copy, Default)]
pub(super) struct VolumeSize {
    /// The bytes that it takes on the disk.
    pub(super) bytes: u64,
    /// The most bytes that its next snapshot before a release is expected to take.
    pub(super) next_snapshot: u64,
}

impl Volumes {
    pub(crate) fn new(engine: Arc<Engine>, pulls: Arc<Pulls>, node_id: String) -> Self {
        let stored_copies = engine::volume_cache(&engine.config().data_root);
        Volumes {
            stored_copies: Arc::new(StoredCopies(Mutex::new(stored_copies))),
            engine,
            pulls,
            node_id,
            link: watch::Sender::new(None),
            orders: watch::Sender::new(None),
            news: Mutex::default(),
            changed: Notify::new(),
            senders: Mutex::default(),
            copied_ahead: Mutex::default(),
            captures: Mutex::default(),
            flush_requested_at: watch::Sender::default(),
            flushed: watch::Sender::default(),
        }
    }

    /// Uses the channel of a new session from now on.
    pub fn connect(&self, managers: Channel, dial: Dial) {
        self.link.send_replace(Some(Link {
            leader: VolumesClient::new(managers),
            dial,
        }));
    }

    /// Stops all work and all reports until the next session, because another host is this node.
    pub fn disconnect(&self) {
        self.link.send_replace(None);
        self.orders.send_replace(None);
    }

    pub(super) fn link(&self) -> Result<Link, Status> {
        let link = self.link.borrow().clone();
        link.ok_or_else(|| api::refusal::not_yet("this node has not reached a manager yet"))
    }

    pub(super) fn current_orders(&self) -> Arc<VolumeOrders> {
        self.orders.borrow().clone().unwrap_or_default()
    }

    /// Makes a place for the capture of a replicated group, which backups can find.
    pub(super) fn share_capture(&self, volumes: &[model::Volume]) -> Arc<SharedCapture> {
        let shared = Arc::default();
        let ids = volumes.iter().map(|volume| volume.id.clone()).collect();
        let mut captures = lock(&self.captures);
        captures.retain(|_, other| other.strong_count() > 0);
        captures.insert(ids, Arc::downgrade(&shared));
        shared
    }

    /// Finds the capture of a replicated group that has all of these volumes.
    pub(super) fn shared_capture(&self, volumes: &[model::Volume]) -> Option<Arc<SharedCapture>> {
        let captures = lock(&self.captures);
        let mut fitting = captures
            .iter()
            .filter(|(ids, _)| volumes.iter().all(|volume| ids.contains(&volume.id)));
        fitting.find_map(|(_, shared)| shared.upgrade())
    }

    /// Reports how work on some volumes has gone; `error` is empty after a success.
    pub(super) fn set_error(&self, volumes: &[model::Volume], error: &str) {
        for volume in volumes {
            let before = lock(&self.news)
                .errors
                .insert(volume.id.clone(), error.to_owned());
            if !error.is_empty() && before.as_deref() != Some(error) {
                tracing::warn!(
                    volume = volume.name,
                    error,
                    "work on a volume has failed, and is tried again"
                );
            }
        }
        self.changed.notify_one();
    }

    /// Works on the disk, in a thread that goes on if the future is dropped.
    pub(super) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Engine) -> engine::Result<T> + Send + 'static,
    ) -> Result<T, Failure> {
        let engine = self.engine.clone();
        let done = tokio::task::spawn_blocking(move || work(&engine)).await;
        Ok(done.map_err(|_| Failure::Interrupted("work on a volume"))??)
    }
}

impl fmt::Debug for Volumes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Volumes").finish_non_exhaustive()
    }
}

/// A volume of the cluster, as the engine knows it.
pub(super) fn local(volume: &model::Volume) -> engine::Volume {
    let created = jiff::Timestamp::from_nanosecond(volume.created_ns.into()).unwrap_or_default();
    let mut local = engine::Volume::new(volume.name.clone(), created, volume.labels.clone());
    if let Some(path) = volume.directory() {
        local.options = VolumeSpec::for_directory(path, Default::default()).options;
    }
    local
}
