//! Sends and receives layers as patches. Whatever goes wrong here, the whole layer is sent instead.

use std::fs::File;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use api::v1::blobs_client::BlobsClient;
use api::v1::{BlobName, GetBlobRequest};
use engine::{Digest, Engine};
use tokio::sync::OwnedMutexGuard;
use tokio::time::timeout;
use tonic::Status;
use tonic::transport::Channel;

use super::receive::{DownloadError, STALL_TIMEOUT, in_time};
use super::state::{Distribution, SharedBlobs, store_failed};

/// A link that carries so many bytes in this time, about 35 Mbit/s from a standing start, delivers
/// a whole layer faster than both nodes can compute its patch.
const PROBE_BYTES: u64 = 256 << 10;
const PROBE_TIME: Duration = Duration::from_millis(60);
/// The compressed bytes per second of which a slow node can make a patch.
const SLOWEST_RATE: u64 = 4 << 20;

/// A patch that has arrived, and has yet to be applied.
pub(super) struct ReceivedPatch {
    base: Digest,
    file: Arc<File>,
    bytes: usize,
}

impl Distribution {
    /// Returns a patch for another node, which may have both blobs.
    pub(super) async fn patch(&self, base: Digest, blob: Digest) -> Result<Arc<File>, Status> {
        let alone = self.turn_to_patch().await?;
        if let Some(patch) = self.patches.find(&base, &blob) {
            return Ok(patch);
        }

        let digests = (base.clone(), blob.clone());
        let created = self.blocking(move |engine| {
            // The work goes on if the request is cancelled.
            let _alone = alone;
            let (base, blob) = digests;
            let store = engine.images().store()?;
            if !store.is_reproducible(&blob)? {
                return Ok(Err("the layer was compressed by another program"));
            }
            Ok(store
                .create_patch(&base, &blob)?
                .ok_or("a patch would save little"))
        });
        let created = created.await.map_err(store_failed)?;

        let patch = Arc::new(created.map_err(Status::failed_precondition)?);
        self.patches.keep(base, blob, patch.clone());
        Ok(patch)
    }

    /// Gets a patch for a blob against a layer of `base_image`, if that promises to be faster than
    /// the whole blob. From then on, other nodes can get the patch from here.
    pub(super) async fn receive_patch(
        &self,
        source: &Channel,
        base_image: &str,
        offer: &SharedBlobs,
        digest: &Digest,
        size: u64,
    ) -> Result<Option<ReceivedPatch>, DownloadError> {
        let image = base_image.to_owned();
        let layers = self.blocking(move |engine| stored_layers(engine, &image));
        let mut candidates = layers.await?;
        candidates.retain(|(layer, _)| !offer.contains(layer));
        let Some(base) = engine::choose_base(size, &candidates).cloned() else {
            return Ok(None);
        };
        if is_fast(source.clone(), offer.name_of(digest)).await {
            return Ok(None);
        }

        let request = GetBlobRequest {
            blob: Some(offer.name_of(digest)),
            base: Some(BlobName {
                image: base_image.to_owned(),
                digest: base.to_string(),
            }),
            ..GetBlobRequest::default()
        };
        let (file, bytes) = self.download_patch(source.clone(), request, size).await?;

        self.patches
            .keep(base.clone(), digest.clone(), file.clone());
        Ok(Some(ReceivedPatch { base, file, bytes }))
    }

    /// Stores the blob that a patch describes. After an error, the store is as before.
    pub(super) async fn apply_patch(
        &self,
        patch: ReceivedPatch,
        offer: &SharedBlobs,
        digest: &Digest,
        size: u64,
    ) -> Result<(), DownloadError> {
        let ReceivedPatch { base, file, bytes } = patch;
        let Some(ingest) = self.ingest(digest, size).await? else {
            return Ok(());
        };
        let alone = self.turn_to_patch().await?;
        self.blocking(move |engine| {
            let _alone = alone;
            let store = engine.images().store()?;
            Ok(store.ingest_patched(ingest, &base, &file)?)
        })
        .await?;

        tracing::info!(blob = %digest, size, bytes, "received a layer as a patch");
        offer.received(digest, bytes, size);
        Ok(())
    }

    /// Waits for other patches, but not for long: their layers may have any size.
    async fn turn_to_patch(&self) -> Result<OwnedMutexGuard<()>, Status> {
        let turn = timeout(STALL_TIMEOUT, self.patching.clone().lock_owned()).await;
        turn.map_err(|_| Status::failed_precondition("the node is busy with another patch"))
    }

    /// Returns the patch for a blob of `size` bytes, and its own size.
    async fn download_patch(
        &self,
        source: Channel,
        request: GetBlobRequest,
        size: u64,
    ) -> Result<(Arc<File>, usize), DownloadError> {
        let time_to_make = STALL_TIMEOUT + Duration::from_secs(size / SLOWEST_RATE);
        let mut source = BlobsClient::new(source);
        let response = timeout(time_to_make, source.get_blob(request)).await;
        let too_slow = |_| Status::deadline_exceeded("the patch takes too long");
        let mut chunks = response.map_err(too_slow)??.into_inner();

        let file = self.blocking(|engine| Ok(engine.images().store()?.temporary_file()?));
        let file = Arc::new(file.await?);
        let mut bytes = 0;
        while let Some(chunk) = in_time(chunks.message()).await? {
            bytes += chunk.data.len();
            if bytes as u64 > size {
                return Err(Status::out_of_range("the patch is larger than its layer").into());
            }

            let mut file = file.clone();
            let written = self.blocking(move |_| Ok(file.write_all(&chunk.data)));
            written.await?.map_err(Status::from)?;
        }
        Ok((file, bytes))
    }
}

/// Returns the digests and sizes of the layers of an image whose blobs this node has.
fn stored_layers(engine: &Engine, image: &str) -> engine::Result<Vec<(Digest, u64)>> {
    let store = engine.images().store()?;
    let blobs = store.blobs_of(&engine.images().get(image)?.manifest)?;

    let mut layers = Vec::new();
    // The manifest and the configuration come first.
    for (digest, size) in blobs.into_iter().skip(2) {
        if store.blob_size(&digest)? == Some(size) {
            layers.push((digest, size));
        }
    }
    Ok(layers)
}

/// Measures the link to a source with the beginning of a blob. The time until the source answers
/// doesn't count: it includes a handshake and a question to the leader, and a busy node is slow at
/// those on any link.
async fn is_fast(source: Channel, blob: BlobName) -> bool {
    let request = GetBlobRequest {
        blob: Some(blob),
        length: PROBE_BYTES,
        ..GetBlobRequest::default()
    };
    let mut source = BlobsClient::new(source);
    let Ok(response) = in_time(source.get_blob(request)).await else {
        return false;
    };

    let mut chunks = response.into_inner();
    let probe = async {
        while chunks.message().await?.is_some() {}
        Ok::<_, Status>(())
    };
    matches!(timeout(PROBE_TIME, probe).await, Ok(Ok(())))
}
