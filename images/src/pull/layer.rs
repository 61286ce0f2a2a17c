//! One layer: its bytes go into the store and to the thread that unpacks them as they come in.

use std::io::{self, Read};
use std::thread::{self, Scope};
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use super::chunks::{ChunkSender, chunk_channel};
use super::layer_progress::LayerProgress;
use crate::digest::Digest;
use crate::error::{Error, Result};
use crate::layer::{self, Unpacked};
use crate::manifest::Blob;
use crate::options::PullOptions;
use crate::progress::LayerState;
use crate::registry::{Client, Failure, GOOD_PART};
use crate::store::{BlobStatus, Ingest, StagingDir, Store, StoreError, StoreResult};

/// How often to check for the end of another process's download, or for cancellation.
pub(super) const POLL: Duration = Duration::from_millis(50);

/// An unpacked layer, to be committed with its image.
pub(super) type StagedLayer = (StagingDir, Unpacked);

/// Downloads and unpacks the layers of one pull.
pub(super) struct LayerDownloads<'scope, 'env> {
    pub(super) scope: &'scope Scope<'scope, 'env>,
    pub(super) store: &'env Store,
    pub(super) client: &'env Client,
    pub(super) options: &'env PullOptions,
}

impl<'scope, 'env> LayerDownloads<'scope, 'env> {
    /// Downloads and unpacks one layer; `None` if the store has it already.
    pub(super) async fn fetch(
        &self,
        blob: &'env Blob,
        chain: &Digest,
        progress: &'env LayerProgress<'env>,
    ) -> Result<Option<StagedLayer>> {
        if self.store.has_layer(chain) && self.store.blob_of_layer(chain, Some(blob))?.is_some() {
            progress.state(LayerState::Exists);
            return Ok(None);
        }
        let Some(peers) = &self.options.peers else {
            return self.download_and_unpack(blob, progress).await.map(Some);
        };
        peers.fetch(&blob.digest, blob.size).await;
        let layer = self.download_and_unpack(blob, progress).await?;
        peers.announce(&blob.digest).await;
        Ok(Some(layer))
    }

    /// Downloads what the store lacks of a blob, and unpacks it.
    async fn download_and_unpack(
        &self,
        blob: &'env Blob,
        progress: &'env LayerProgress<'env>,
    ) -> Result<StagedLayer> {
        let mut waiting = false;
        let mut restarted = false;
        let began = Instant::now();
        loop {
            let store = self.store;
            // This hashes what an earlier pull has downloaded, which may take a while.
            let admission = self
                .blocking("ingest", move || {
                    store.ingest_after(&blob.digest, blob.size, began.elapsed())
                })
                .await??;
            match admission {
                BlobStatus::Present => {
                    progress.complete();
                    let file = self.store.existing_blob(&blob.digest)?;
                    let unpacked = self.unpack(blob, file, progress)?;
                    let ready = join(unpacked)
                        .await?
                        .map_err(|error| self.layer_error(blob, error))?;
                    progress.state(LayerState::Done);
                    return Ok(ready);
                }
                BlobStatus::Busy => {
                    if !waiting {
                        progress.state(LayerState::Shared);
                        waiting = true;
                    }
                    tokio::time::sleep(POLL).await;
                }
                BlobStatus::Writable(ingest) => {
                    match self.download(blob, ingest, !restarted, progress).await? {
                        Some(ready) => {
                            progress.state(LayerState::Done);
                            return Ok(ready);
                        }
                        None => {
                            restarted = true;
                            progress.restart();
                        }
                    }
                }
            }
        }
    }

    /// Downloads what is missing, and unpacks the layer at the same time. Returns `None` if the
    /// data on the disk or from a mirror was wrong, and the download has to start again.
    async fn download(
        &self,
        blob: &'env Blob,
        mut ingest: Ingest,
        may_restart: bool,
        progress: &'env LayerProgress<'env>,
    ) -> Result<Option<StagedLayer>> {
        let resumed = ingest.offset();
        let start = if resumed > 0 {
            Some(ingest.reader()?.take(resumed))
        } else {
            None
        };
        let (sender, chunks) = chunk_channel();
        let reader: Box<dyn Read + Send> = match start {
            Some(start) => Box::new(start.chain(chunks)),
            None => Box::new(chunks),
        };
        let mut unpacker = Unpacker {
            sender: Some(sender),
            unpacked: Some(self.unpack(blob, reader, progress)?),
            outcome: None,
            sent: resumed,
        };
        progress.downloaded(resumed);
        self.receive(blob, &mut ingest, &mut unpacker, progress)
            .await?;
        if let Err(error) = ingest.commit() {
            let wrong = matches!(error, StoreError::Mismatch { .. });
            if wrong && may_restart && (self.client.skip_mirror() || resumed > 0) {
                return Ok(None);
            }
            return Err(self.ingest_error(blob, error));
        }
        progress.complete();
        let outcome = unpacker.finish().await?;
        outcome
            .map(Some)
            .map_err(|error| self.layer_error(blob, error))
    }

    /// Makes requests until the blob is complete.
    async fn receive(
        &self,
        blob: &Blob,
        ingest: &mut Ingest,
        unpacker: &mut Unpacker,
        progress: &LayerProgress<'_>,
    ) -> Result<()> {
        let mut attempt = 0;
        loop {
            let before = ingest.offset();
            if before == blob.size && blob.size > 0 {
                return Ok(());
            }
            let Some(failure) = self.receive_once(blob, ingest, unpacker, progress).await? else {
                return Ok(());
            };
            if self.client.skip_mirror() {
                attempt = 0;
                continue;
            }
            // After real progress, the count of attempts starts again.
            attempt = if ingest.offset() > before + GOOD_PART {
                1
            } else {
                attempt + 1
            };
            let notify = |attempt, wait, why: &str| {
                let why = why.to_owned();
                progress.state(LayerState::Retrying { attempt, wait, why });
            };
            failure
                .back_off(attempt, self.client.attempts(), &notify)
                .await?;
        }
    }

    /// Makes one request for the missing bytes. `None` means that the blob is complete.
    async fn receive_once(
        &self,
        blob: &Blob,
        ingest: &mut Ingest,
        unpacker: &mut Unpacker,
        progress: &LayerProgress<'_>,
    ) -> Result<Option<Failure>> {
        let mut incoming = match self
            .client
            .blob(&blob.digest, ingest.offset(), blob.size)
            .await
        {
            Ok(incoming) => incoming,
            Err(failure) => return Ok(Some(failure)),
        };
        if incoming.from_start && ingest.offset() > 0 {
            ingest.restart()?;
        }
        loop {
            let bytes = match incoming.next().await {
                Ok(Some(bytes)) => bytes,
                Ok(None) if ingest.offset() == blob.size => return Ok(None),
                Ok(None) => return Ok(Some(incoming.ended_early(ingest.offset(), blob.size))),
                Err(failure) => return Ok(Some(failure)),
            };
            ingest
                .write(&bytes)
                .map_err(|error| self.ingest_error(blob, error))?;
            progress.downloaded(ingest.offset());
            unpacker
                .send(bytes, ingest.offset())
                .await
                .map_err(|error| self.layer_error(blob, error))?;
        }
    }

    /// Unpacks the bytes of `reader` in a new thread.
    fn unpack(
        &self,
        blob: &'env Blob,
        reader: impl Read + Send + 'env,
        progress: &'env LayerProgress<'env>,
    ) -> Result<PendingUnpack> {
        let store = self.store;
        let options = self.options;
        self.spawn("unpack", move || {
            let staging = store.staging()?;
            let reader = ProgressReader {
                reader,
                count: 0,
                progress,
            };
            let unpacked = layer::unpack(
                reader,
                &blob.media_type,
                &staging,
                &options.limits,
                &mut |_| {},
            )?;
            Ok((staging, unpacked))
        })
    }

    /// Runs slow work in a thread, so that downloads continue.
    async fn blocking<T: Send + 'scope>(
        &self,
        name: &str,
        work: impl FnOnce() -> T + Send + 'scope,
    ) -> Result<T> {
        join(self.spawn(name, work)?).await
    }

    fn spawn<T: Send + 'scope>(
        &self,
        name: &str,
        work: impl FnOnce() -> T + Send + 'scope,
    ) -> Result<oneshot::Receiver<T>> {
        let (sender, receiver) = oneshot::channel();
        let started =
            thread::Builder::new()
                .name(name.to_owned())
                .spawn_scoped(self.scope, move || {
                    // If the pull has failed, nobody receives the result.
                    let _ = sender.send(work());
                });
        match started {
            Ok(_) => Ok(receiver),
            Err(source) => Err(StoreError::Io {
                operation: "start",
                object: format!("thread {name}"),
                source,
            }
            .into()),
        }
    }

    fn ingest_error(&self, blob: &Blob, error: StoreError) -> Error {
        match error {
            StoreError::Mismatch {
                expected, actual, ..
            } => Error::DigestMismatch {
                object: format!("layer {} of {}", blob.digest, self.client.image()),
                expected,
                actual,
            },
            error => error.into(),
        }
    }

    fn layer_error(&self, blob: &Blob, source: StoreError) -> Error {
        Error::Layer {
            digest: blob.digest.clone(),
            source,
        }
    }
}

type PendingUnpack = oneshot::Receiver<StoreResult<StagedLayer>>;

/// The thread that unpacks a layer while it is downloaded.
struct Unpacker {
    sender: Option<ChunkSender>,
    unpacked: Option<PendingUnpack>,
    /// Its result, if it ended before the download.
    outcome: Option<StoreResult<StagedLayer>>,
    /// Bytes that it was sent, or reads from the disk.
    sent: u64,
}

impl Unpacker {
    /// Sends the bytes that end at `offset`, without those that it got before a restart. An error
    /// in the content does not stop the download: the digest shows whether the registry or the
    /// image is at fault.
    async fn send(&mut self, mut bytes: bytes::Bytes, offset: u64) -> StoreResult<()> {
        let Some(sender) = &self.sender else {
            return Ok(());
        };
        let fresh = usize::try_from(offset.saturating_sub(self.sent)).unwrap_or(usize::MAX);
        if fresh == 0 {
            return Ok(());
        }
        if fresh < bytes.len() {
            bytes = bytes.split_off(bytes.len() - fresh);
        }
        self.sent = offset;
        if sender.send(bytes).await {
            return Ok(());
        }
        self.sender = None;
        if let Some(unpacked) = self.unpacked.take() {
            match unpacked.await {
                Ok(Err(error)) if !error.is_invalid_content() => return Err(error),
                Ok(outcome) => self.outcome = Some(outcome),
                Err(_) => {}
            }
        }
        Ok(())
    }

    /// Ends the stream and waits for the result.
    async fn finish(self) -> Result<StoreResult<StagedLayer>> {
        if let Some(sender) = self.sender {
            sender.finish();
        }
        match (self.outcome, self.unpacked) {
            (Some(outcome), _) => Ok(outcome),
            (None, Some(unpacked)) => join(unpacked).await,
            (None, None) => Err(thread_died()),
        }
    }
}

async fn join<T>(receiver: oneshot::Receiver<T>) -> Result<T> {
    receiver.await.map_err(|_| thread_died())
}

/// The thread panicked; the scope reports the panic when it ends.
fn thread_died() -> Error {
    let source = io::Error::other("it ended without a result");
    StoreError::Io {
        operation: "wait for",
        object: "worker thread".to_owned(),
        source,
    }
    .into()
}

/// Reports how many compressed bytes were unpacked.
struct ProgressReader<'a, R> {
    reader: R,
    count: u64,
    progress: &'a LayerProgress<'a>,
}

impl<R: Read> Read for ProgressReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.reader.read(buffer)?;
        self.count += length as u64;
        self.progress.unpacked(self.count);
        Ok(length)
    }
}
