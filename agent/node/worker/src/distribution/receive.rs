//! Receives a blob from one node.

use std::error::Error;
use std::time::{Duration, Instant};

use api::v1::GetBlobRequest;
use api::v1::blobs_client::BlobsClient;
use engine::{BlobStatus, Digest, Ingest, StoreError};
use tokio::time::{sleep, timeout};
use tonic::Status;
use tonic::transport::Channel;

use super::state::{Distribution, SharedBlobs};
use crate::failure::Failure;

/// How long a source may be silent.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// How often to check for the end of another download of the same blob on this host.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Why a blob was not downloaded.
#[derive(Debug, thiserror::Error)]
pub(super) enum DownloadError {
    /// This node's store has failed; another source would not help.
    #[error(transparent)]
    Local(Box<Failure>),
    /// The leader or the sources have failed.
    #[error("{0}")]
    Remote(String),
}

impl From<Failure> for DownloadError {
    fn from(failure: Failure) -> Self {
        DownloadError::Local(Box::new(failure))
    }
}

impl From<Status> for DownloadError {
    fn from(status: Status) -> Self {
        DownloadError::Remote(match status.source() {
            Some(cause) => sys::error::root(cause).to_string(),
            None => status.message().to_owned(),
        })
    }
}

impl Distribution {
    /// Receives the missing part of a blob from one node.
    pub(super) async fn receive(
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
                ..GetBlobRequest::default()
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
    pub(super) async fn ingest(
        &self,
        digest: &Digest,
        size: u64,
    ) -> Result<Option<Ingest>, Failure> {
        let began = Instant::now();
        loop {
            let digest = digest.clone();
            let status = self.blocking(move |engine| {
                let store = engine.images().store()?;
                Ok(store.ingest_after(&digest, size, began.elapsed())?)
            });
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

/// Fails if a source stays silent.
pub(super) async fn in_time<T>(
    reply: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let silent = |_| Status::deadline_exceeded(format!("no data for {STALL_TIMEOUT:?}"));
    timeout(STALL_TIMEOUT, reply).await.map_err(silent)?
}
