//! Downloads one blob from the nodes that the leader names, one after another until one has worked.

use std::time::Duration;

use api::v1::{BlobName, DownloadRequest, DownloadSource};
use engine::Digest;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::receive::DownloadError;
use super::state::{Distribution, Link, SharedBlobs};

/// How long the leader may take to note a finished download.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// This node's place in the leader's queue for a blob. Dropping it lets the next node try.
#[derive(Debug)]
pub(super) struct DownloadSlot {
    reports: mpsc::Sender<DownloadRequest>,
    sources: Streaming<DownloadSource>,
}

impl DownloadSlot {
    async fn request(link: &Link, blob: BlobName, size: u64) -> Result<DownloadSlot, Status> {
        let (reports, requests) = mpsc::channel(1);
        let first = DownloadRequest {
            blob: Some(blob),
            size,
            succeeded: false,
        };
        // We hold the receiver.
        let _ = reports.send(first).await;
        let mut leader = link.leader.clone();
        let sources = leader.download(ReceiverStream::new(requests)).await?;
        Ok(DownloadSlot {
            reports,
            sources: sources.into_inner(),
        })
    }

    async fn next_source(&mut self) -> Result<DownloadSource, Status> {
        let source = self.sources.message().await?;
        source.ok_or_else(|| Status::unavailable("the connection to the leader was lost"))
    }

    async fn report(&mut self, succeeded: bool) {
        let report = DownloadRequest {
            succeeded,
            ..DownloadRequest::default()
        };
        // If the leader is gone, reading the next source says so.
        let _ = self.reports.send(report).await;
    }

    /// Tells the leader that this node has the blob, or a patch for it.
    pub(super) async fn finish(mut self) {
        self.report(true).await;
        // Dropping the call before the leader ends it would cancel the report.
        let _ = timeout(REPORT_TIMEOUT, self.sources.message()).await;
    }
}

impl Distribution {
    /// Adds a blob to `offer`, and downloads it unless the store has it. Returns a turn if this
    /// node is to get it from the registry.
    pub(super) async fn download(
        &self,
        offer: &SharedBlobs,
        digest: &Digest,
        size: u64,
    ) -> Result<Option<DownloadSlot>, DownloadError> {
        offer.add(digest);
        let wanted = digest.clone();
        let stored =
            self.blocking(move |engine| Ok(engine.images().store()?.blob_size(&wanted)?));
        if stored.await? == Some(size) {
            return Ok(None);
        }
        offer.expect(digest, size);
        let link = self.link()?;
        let mut slot = DownloadSlot::request(&link, offer.name_of(digest), size).await?;
        let mut last_failure = String::new();
        let mut may_patch = true;
        loop {
            let source = slot.next_source().await.map_err(|status| {
                DownloadError::Remote(format!("{}{last_failure}", DownloadError::from(status)))
            })?;
            if source.node_id.is_empty() {
                return Ok(Some(slot));
            }
            let channel = (link.dial)(&source)?;

            let base = &source.base_image;
            let patch = if may_patch && !base.is_empty() {
                let received = self.receive_patch(&channel, base, offer, digest, size);
                received.await.unwrap_or_else(|reason| {
                    note_not_patched(digest, &reason);
                    None
                })
            } else {
                None
            };
            if let Some(patch) = patch {
                // Applying it takes seconds, in which the next nodes can get it from here.
                let applying = self.apply_patch(patch, offer, digest, size);
                let (applied, ()) = tokio::join!(applying, slot.finish());
                let Err(reason) = applied else {
                    return Ok(None);
                };

                note_not_patched(digest, &reason);
                may_patch = false;
                slot = DownloadSlot::request(&link, offer.name_of(digest), size).await?;
                continue;
            }

            match self.receive(channel, offer, digest, size).await {
                Ok(()) => {
                    slot.finish().await;
                    return Ok(None);
                }
                Err(DownloadError::Remote(reason)) => {
                    let node = source.hostname;
                    tracing::warn!(node, blob = %digest, reason, "can't download a layer from another node");
                    last_failure = format!(" ({node}: {reason})");
                    slot.report(false).await;
                }
                Err(local) => return Err(local),
            }
        }
    }
}

fn note_not_patched(blob: &Digest, reason: &DownloadError) {
    tracing::info!(%blob, %reason, "a layer can't be patched, so it is sent whole");
}
