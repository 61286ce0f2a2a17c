//! Sends blobs to other nodes, no faster than a limit.

use std::fs::File;
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api::metadata::CallingNode;
use api::v1::blobs_server::{Blobs, BlobsServer};
use api::v1::{BlobChunk, BlobName, CheckDownloadRequest, GetBlobRequest};
use bytes::Bytes;
use engine::Digest;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tokio_stream::wrappers::ReceiverStream;
use tonic::service::Routes;
use tonic::{Request, Response, Status};

use super::state::{Distribution, lock, store_failed};

/// The size of a message, in bytes.
const CHUNK_BYTES: u64 = 128 << 10;
/// The maximum size of a request, in bytes.
const MAX_REQUEST_BYTES: usize = 4 << 10;
/// How much unused time a sender may catch up on. Timers are too coarse to wait before each chunk.
const MAX_BURST: Duration = Duration::from_millis(20);

impl Distribution {
    /// The service of the image port. `bandwidth` limits all downloads from this node together, in
    /// bytes per second.
    pub fn blob_service(self: Arc<Self>, bandwidth: Option<NonZeroU64>) -> Routes {
        let sender = BlobSender {
            distribution: self,
            pacer: Arc::new(Mutex::new(Pacer::new(bandwidth, Instant::now()))),
        };
        Routes::new(BlobsServer::new(sender).max_decoding_message_size(MAX_REQUEST_BYTES))
    }

    /// Opens a blob if it is a part of `image`. The leader allows downloads by image, and doesn't
    /// know the layers of a registry's image.
    async fn open_blob(&self, image: String, digest: Digest) -> Result<File, Status> {
        let is_offered = self.is_offered(&image, &digest);
        let opened = self.blocking(move |engine| {
            let store = engine.images().store()?;
            if !is_offered {
                let blobs = store.blobs_of(&engine.images().get(&image)?.manifest)?;
                if !blobs.iter().any(|(listed, _)| *listed == digest) {
                    return Ok(None);
                }
            }
            Ok(store.blob(&digest)?)
        });
        let file = opened.await.map_err(store_failed)?;
        file.ok_or_else(|| Status::not_found("this node does not have that part of the image"))
    }
}

struct BlobSender {
    distribution: Arc<Distribution>,
    pacer: Arc<Mutex<Pacer>>,
}

impl BlobSender {
    async fn open(&self, blob: BlobName) -> Result<Arc<File>, Status> {
        let digest = digest_of(&blob)?;
        let file = self.distribution.open_blob(blob.image, digest);
        Ok(Arc::new(file.await?))
    }

    async fn open_patch(&self, base: BlobName, blob: BlobName) -> Result<Arc<File>, Status> {
        if base.image.is_empty() {
            return Err(Status::invalid_argument(
                "the base of a patch needs an image",
            ));
        }
        let base_digest = digest_of(&base)?;
        let digest = digest_of(&blob)?;
        self.open(base).await?;

        // While this node applies a patch, it doesn't have the blob yet.
        if self.distribution.is_offered(&blob.image, &digest)
            && let Some(patch) = self.distribution.patches.find(&base_digest, &digest)
        {
            return Ok(patch);
        }
        self.open(blob).await?;
        self.distribution.patch(base_digest, digest).await
    }
}

fn digest_of(blob: &BlobName) -> Result<Digest, Status> {
    let digest = blob.digest.parse::<Digest>();
    digest.map_err(|error| Status::invalid_argument(error.to_string()))
}

#[tonic::async_trait]
impl Blobs for BlobSender {
    type GetBlobStream = ReceiverStream<Result<BlobChunk, Status>>;

    async fn get_blob(
        &self,
        request: Request<GetBlobRequest>,
    ) -> Result<Response<Self::GetBlobStream>, Status> {
        let Some(CallingNode(node_id)) = request.extensions().get().cloned() else {
            return Err(Status::unauthenticated("only nodes may download layers"));
        };
        let GetBlobRequest {
            blob,
            offset,
            length,
            base,
        } = request.into_inner();
        let check = CheckDownloadRequest {
            blob: blob.clone(),
            node_id,
            base_image: base.clone().unwrap_or_default().image,
        };
        let mut leader = self.distribution.link()?.leader;
        leader.check_download(check).await?;

        let blob = blob.unwrap_or_default();
        let file = match base {
            Some(base) => self.open_patch(base, blob).await?,
            None => self.open(blob).await?,
        };

        let end = match length {
            0 => u64::MAX,
            length => offset.saturating_add(length),
        };
        let (chunks, stream) = mpsc::channel(2);
        tokio::spawn(send(file, offset..end, self.pacer.clone(), chunks));
        Ok(Response::new(ReceiverStream::new(stream)))
    }
}

/// Sends a range of a file, until the end of either, or until the receiver is gone.
async fn send(
    file: Arc<File>,
    mut range: Range<u64>,
    pacer: Arc<Mutex<Pacer>>,
    chunks: mpsc::Sender<Result<BlobChunk, Status>>,
) {
    while let Ok(slot) = chunks.reserve().await {
        let data = match read(file.clone(), range.clone()).await {
            Ok(data) if data.is_empty() => return,
            Ok(data) => data,
            Err(error) => return slot.send(Err(Status::internal(format!("read a blob: {error}")))),
        };
        range.start += data.len() as u64;
        let due = lock(&pacer).reserve(data.len(), Instant::now());
        if due > Instant::now() {
            sleep_until(due).await;
        }
        slot.send(Ok(BlobChunk { data }));
    }
}

async fn read(file: Arc<File>, range: Range<u64>) -> std::io::Result<Bytes> {
    let read = move || {
        let mut data = vec![0; (range.end - range.start).min(CHUNK_BYTES) as usize];
        let length = file.read_at(&mut data, range.start)?;
        data.truncate(length);
        Ok(Bytes::from(data))
    };
    api::simulation::spawn_blocking(read).await?
}

/// Spreads chunks over time.
pub(crate) struct Pacer {
    /// Bytes per second; `None` for no limit.
    bandwidth: Option<NonZeroU64>,
    /// When the next chunk may be sent.
    next: Instant,
}

impl Pacer {
    pub(crate) fn new(bandwidth: Option<NonZeroU64>, now: Instant) -> Self {
        Pacer {
            bandwidth,
            next: now,
        }
    }

    /// Returns when a chunk of this size may be sent, and delays later ones by the time that it
    /// takes.
    pub(crate) fn reserve(&mut self, bytes: usize, now: Instant) -> Instant {
        let Some(bandwidth) = self.bandwidth else {
            return now;
        };
        let due = self.next.max(now.checked_sub(MAX_BURST).unwrap_or(now));
        self.next = due + Duration::from_secs_f64(bytes as f64 / bandwidth.get() as f64);
        due
    }
}

#[cfg(test)]
mod tests {
    use engine::{Config, Engine};
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn a_blob_is_sent_only_as_a_part_of_the_image_that_was_allowed() {
        if !testkit::has(testkit::Need::Privileges) {
            return;
        }
        let directory = tempfile::tempdir().unwrap();
        let config = Config {
            data_root: directory.path().join("data"),
            run_root: directory.path().join("run"),
            cgroup_parent: "unused".to_owned(),
            minirun: "/bin/false".into(),
            minictl: "/bin/false".into(),
            insecure_registries: Vec::new(),
        };
        let engine = Engine::open(config).unwrap();
        let put = |content: String| {
            let digest = Digest::of(content.as_bytes());
            let store = engine.images().store().unwrap();
            store.put_blob(&digest, content.as_bytes()).unwrap();
            digest
        };
        let rootfs = json!({"type": "layers", "diff_ids": []});
        let config =
            json!({"os": "linux", "architecture": "amd64", "rootfs": rootfs, "history": []});
        let public = put(config.to_string());
        let private = put("private".to_owned());
        let manifest = put(json!({"config": {"digest": public}, "layers": []}).to_string());
        engine
            .images()
            .assemble_from_blobs(&manifest, "public:1")
            .unwrap();

        let distribution = Distribution::new(Arc::new(engine));
        let is_sent = async |image: &str, digest: &Digest| {
            let opened = distribution.open_blob(image.to_owned(), digest.clone());
            opened.await.is_ok()
        };
        assert!(is_sent("public:1", &public).await);
        assert!(!is_sent("public:1", &private).await);
        let offer = distribution.offer("private:1");
        offer.add(&private);
        assert!(is_sent("private:1", &private).await);
        assert!(!is_sent("public:1", &private).await);
        drop(offer);
        assert!(!is_sent("private:1", &private).await);
    }

    #[test]
    fn chunks_are_spread_over_time_and_a_pause_earns_only_a_short_burst() {
        let start = Instant::now();
        let second = Duration::from_secs(1);
        let mut pacer = Pacer::new(NonZeroU64::new(1000), start);
        assert_eq!(pacer.reserve(2000, start), start);
        assert_eq!(pacer.reserve(1000, start), start + 2 * second);
        let later = start + 100 * second;
        assert_eq!(pacer.reserve(1000, later), later - MAX_BURST);
        assert_eq!(pacer.reserve(1000, later), later - MAX_BURST + second);

        let mut unlimited = Pacer::new(None, start);
        unlimited.reserve(usize::MAX, start);
        assert_eq!(unlimited.reserve(1, start), start);
    }
}
