//! Downloads one blob from the nodes that the leader names, one after another until one has worked.

use std::error::Error;
use std::time::Duration;

use api::v1::blobs_client::BlobsClient;
use api::v1::{BlobName, DownloadRequest, DownloadSource, GetBlobRequest};
use engine::{BlobStatus, Digest, Ingest, StoreError};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use super::state::{Distribution, Link, SharedBlobs};
use crate::failure::Failure;

/// How long a source may be silent.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the leader may take to note a finished download.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);
/// How often to check for the end of another download of the same blob on this host.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Why a blob was not downloaded.
#[derive(Debug, thiserror::Error)]
pub(super) enum DownloadError {
    /// This node's store has failed; another source would not help.
    #[error(transparent)]
    Local(#[from] Failure),
    /// The leader or the sources have failed.
    #[error("{0}")]
    Remote(String),
}

impl From<Status> for DownloadError {
    fn from(status: Status) -> Self {
        DownloadError::Remote(match status.source() {
            Some(cause) => sys::error::root(cause).to_string(),
            None => status.message().to_owned(),
        })
    }
}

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

    /// Tells the leader that this node has the blob.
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
        loop {
            let source = slot.next_source().await.map_err(|status| {
                DownloadError::Remote(format!("{}{last_failure}", DownloadError::from(status)))
            })?;
            if source.node_id.is_empty() {
                return Ok(Some(slot));
            }
            let channel = (link.dial)(&source)?;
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

    /// Receives the missing part of a blob from one node.
    async fn receive(
        &self,
        source: Channel,
        offer: &SharedBlobs,
        digest: &Digest,
        size: u64,
    ) -> Result<(), DownloadError> {
        let mut may_restart = true;
        while let Some(ingest) = self.ingest(digest, size).await? {
            let request = GetBlobRequest {
                blob: Some(offer.name_of(digest)),
                offset: ingest.offset(),
            };
            let is_resumed = request.offset > 0;
            let count = |length, offset| offer.received(digest, length, offset);
            match self.write(source.clone(), request, ingest, count).await? {
                Ok(()) => break,
                // The wrong bytes may be those of an earlier source. The store has discarded them.
                Err(StoreError::Mismatch { .. }) if is_resumed && may_restart => {
                    may_restart = false;
                }
                Err(error @ StoreError::Mismatch { .. }) => {
                    return Err(DownloadError::Remote(error.to_string()));
                }
                Err(error) => return Err(Failure::Engine(error.into()).into()),
            }
        }
        Ok(())
    }

    /// Waits until this download may write a blob; `None` if the store has it.
    async fn ingest(&self, digest: &Digest, size: u64) -> Result<Option<Ingest>, Failure> {
        loop {
            let digest = digest.clone();
            let status =
                self.blocking(move |engine| Ok(engine.images().store()?.ingest(&digest, size)?));
            match status.await? {
                BlobStatus::Present => return Ok(None),
                BlobStatus::Writable(ingest) => return Ok(Some(ingest)),
                BlobStatus::Busy => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Writes the reply to one request to the store. The inner result is the store's, which checks
    /// size and digest. `count` gets the length of each chunk, and the offset after it.
    async fn write(
        &self,
        source: Channel,
        request: GetBlobRequest,
        mut ingest: Ingest,
        count: impl Fn(usize, u64),
    ) -> Result<Result<(), StoreError>, DownloadError> {
        let mut source = BlobsClient::new(source);
        let mut chunks = in_time(source.get_blob(request)).await?.into_inner();
        while let Some(chunk) = in_time(chunks.message()).await? {
            count(chunk.data.len(), ingest.offset() + chunk.data.len() as u64);
            let written = self.blocking(move |_| Ok(ingest.write(&chunk.data).map(|()| ingest)));
            ingest = match written.await? {
                Ok(ingest) => ingest,
                Err(error) => return Ok(Err(error)),
            };
        }
        Ok(self.blocking(move |_| Ok(ingest.commit())).await?)
    }
}

async fn in_time<T>(reply: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let silent = |_| Status::deadline_exceeded(format!("no data for {STALL_TIMEOUT:?}"));
    timeout(STALL_TIMEOUT, reply).await.map_err(silent)?
}
