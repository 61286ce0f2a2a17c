//! Connects the engine's sender and receiver, which block, by a stream between two nodes.

use std::io::{self, BufReader, BufWriter, Write};
use std::num::NonZeroU64;
use std::sync::{Arc, Weak};
use std::time::Duration;

use api::chunks::{self, ChunkWriter};
use api::metadata::CallingNode;
use api::v1::volume_transfer_client::VolumeTransferClient;
use api::v1::volume_transfer_server::{VolumeTransfer, VolumeTransferServer};
use api::v1::{DownloadSource, VolumeChunk};
use bytes::Bytes;
use engine::Engine;
use engine::copies::{Place, Wire};
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};
use model::volume::{IncomingVolumes, VolumePeer};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::service::Routes;
use tonic::{Code, Request, Response, Status, Streaming};

use super::state::{Volumes, local};
use crate::distribution::{Pacer, lock};
use crate::failure::Failure;

/// One direction of a transfer.
type Chunks = BoxStream<'static, Result<VolumeChunk, Status>>;

const CHUNK_BYTES: usize = 256 << 10;

/// How much later than the sender the receiver may get its orders.
const ORDER_TIMEOUT: Duration = Duration::from_secs(5);

/// A transfer to another node.
pub(super) struct Outgoing<'a> {
    pub(super) peer: &'a VolumePeer,
    /// The ID of the move; empty for replication.
    pub(super) operation: &'a str,
    pub(super) volumes: &'a [model::Volume],
    /// Bytes per second.
    pub(super) bandwidth: Option<NonZeroU64>,
}

impl Volumes {
    /// Adds the service that receives volumes to those of the image port.
    pub fn add_service(self: Arc<Self>, routes: Routes) -> Routes {
        routes.add_service(VolumeTransferServer::new(Receiver(self)))
    }

    /// Calls `work` with a connection to another node, which breaks if the future is dropped.
    pub(super) async fn send<T: Send + 'static>(
        self: &Arc<Self>,
        to: &Outgoing<'_>,
        work: impl FnOnce(&Engine, Wire<'_>) -> engine::Result<T> + Send + 'static,
    ) -> Result<T, Failure> {
        let name = &to.peer.name;
        let failed = |status: Status| match status.code() {
            Code::FailedPrecondition => Failure::Invalid(format!("{name}: {}", status.message())),
            _ => Failure::Unreachable(name.clone(), api::retry::message(&status)),
        };
        let (output, written) = chunks::writer();
        let (to_input, input) = chunks::reader();
        let operation = to.operation.to_owned();
        let volume_ids = to.volumes.iter().map(|volume| volume.id.clone()).collect();
        let first = VolumeChunk {
            operation: operation.clone(),
            volume_ids,
            data: Bytes::new(),
        };
        let requests = stream::iter([first]).chain(messages(written));
        let replies = self.push(to.peer, requests).await.map_err(failed)?;

        let open = Arc::new(());
        let output = Metered {
            output,
            pacer: Pacer::new(to.bandwidth, Instant::now()),
            began: Instant::now(),
            sent: 0,
            open: Arc::downgrade(&open),
            volumes: self.clone(),
            operation,
        };
        let receiving = async move {
            let _open = open;
            forward(replies, to_input).await
        };
        let sending = self.blocking(move |engine| {
            work(
                engine,
                Wire {
                    input: &mut BufReader::new(input),
                    output: &mut BufWriter::with_capacity(CHUNK_BYTES, output),
                },
            )
        });
        match tokio::join!(sending, receiving) {
            (Err(failure), Err(status)) if is_disconnect(&failure) => Err(failed(status)),
            (sent, _) => sent,
        }
    }

    /// Begins a transfer, and returns the replies of its receiver.
    async fn push(
        self: &Arc<Self>,
        to: &VolumePeer,
        requests: impl Stream<Item = VolumeChunk> + Send + 'static,
    ) -> Result<Chunks, Status> {
        // A move may only take files out of a folder, and a single server listens on no port.
        if to.node_id == self.node_id {
            let receiver = Receiver(self.clone());
            return receiver
                .receive(&to.node_id, requests.map(Ok).boxed())
                .await;
        }

        let peer = DownloadSource {
            node_id: to.node_id.clone(),
            address: to.address.clone(),
            hostname: to.name.clone(),
            ..DownloadSource::default()
        };
        let channel = (self.link()?.dial)(&peer)?;
        let replies = VolumeTransferClient::new(channel).push(requests).await?;
        Ok(replies.into_inner().boxed())
    }
}

/// Whether a failure only says that the other side has given up.
fn is_disconnect(failure: &Failure) -> bool {
    let kind = sys::error::root(failure)
        .downcast_ref()
        .map(io::Error::kind);
    matches!(
        kind,
        Some(io::ErrorKind::BrokenPipe | io::ErrorKind::UnexpectedEof)
    )
}

fn messages(written: mpsc::Receiver<Bytes>) -> impl Stream<Item = VolumeChunk> {
    ReceiverStream::new(written).map(|data| VolumeChunk {
        data,
        ..VolumeChunk::default()
    })
}

/// Reads to the end even if the reader is gone, so that the reason for that gets through.
async fn forward(mut from: Chunks, to: mpsc::Sender<Bytes>) -> Result<(), Status> {
    while let Some(chunk) = from.next().await.transpose()? {
        let _ = to.send(chunk.data).await;
    }
    Ok(())
}

/// Limits and counts what is sent.
struct Metered {
    output: ChunkWriter,
    pacer: Pacer,
    began: Instant,
    /// The number of bytes sent.
    sent: u64,
    open: Weak<()>,
    volumes: Arc<Volumes>,
    operation: String,
}

impl Write for Metered {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.open.upgrade().ok_or(io::ErrorKind::BrokenPipe)?;
        let length = self.output.write(bytes)?;
        let now = Instant::now();
        self.sent += length as u64;
        if let Some(step) = lock(&self.volumes.news).steps.get_mut(&self.operation) {
            step.bytes += length as u64;
            step.bytes_per_second = spec::units::rate(self.sent, now - self.began);
        }
        std::thread::sleep(self.pacer.reserve(length, now) - now);
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Receiver(Arc<Volumes>);

impl Receiver {
    /// Waits until this node's orders allow a transfer.
    async fn permission(&self, from: &str, first: &VolumeChunk) -> Option<IncomingVolumes> {
        let mut changes = self.0.orders.subscribe();
        loop {
            let orders = self.0.current_orders();
            let mut allowed = orders
                .incoming
                .iter()
                .filter(|permit| permit.from == from && permit.operation == first.operation);
            if let Some(found) = allowed.find(|permit| {
                permit
                    .volumes
                    .iter()
                    .map(|volume| &volume.id)
                    .eq(&first.volume_ids)
            }) {
                return Some(found.clone());
            }
            changes.changed().await.ok()?;
        }
    }

    /// Takes the volumes that the node with the ID `from` sends, and returns the replies.
    async fn receive(&self, from: &str, mut requests: Chunks) -> Result<Chunks, Status> {
        let first = requests.next().await.transpose()?.unwrap_or_default();
        let Ok(Some(allowed)) = timeout(ORDER_TIMEOUT, self.permission(from, &first)).await else {
            return Err(Status::permission_denied(
                "it has no orders to take these volumes",
            ));
        };
        let volumes: Vec<_> = allowed.volumes.iter().map(local).collect();
        let place = if allowed.operation.is_empty() {
            Place::Replica
        } else {
            Place::Staged(allowed.operation)
        };

        let (output, written) = chunks::writer();
        let (to_input, input) = chunks::reader();
        tokio::spawn(forward(requests, to_input));
        let own = self.0.clone();
        let receiving = tokio::task::spawn_blocking(move || {
            let wire = Wire {
                input: &mut BufReader::new(input),
                output: &mut BufWriter::with_capacity(CHUNK_BYTES, output),
            };
            let received = own.engine.copies().receive(&volumes, &place, wire);
            own.changed.notify_one();
            received.map_err(|error| Status::failed_precondition(sys::error::chain(&error)))
        });
        let end = stream::once(async {
            let received = receiving
                .await
                .map_err(|_| Status::unavailable("it is stopping"))?;
            received.map(|()| VolumeChunk::default())
        });
        Ok(messages(written).map(Ok).chain(end).boxed())
    }
}

#[tonic::async_trait]
impl VolumeTransfer for Receiver {
    type PushStream = Chunks;

    async fn push(
        &self,
        request: Request<Streaming<VolumeChunk>>,
    ) -> Result<Response<Self::PushStream>, Status> {
        let Some(CallingNode(from)) = request.extensions().get().cloned() else {
            return Err(Status::unauthenticated("only nodes may send volumes"));
        };
        let replies = self.receive(&from, request.into_inner().boxed()).await?;
        Ok(Response::new(replies))
    }
}
