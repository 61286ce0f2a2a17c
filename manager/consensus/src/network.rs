//! Sends openraft's messages over a [`Transport`].

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt};
use openraft::alias::VoteOf;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{RaftNetworkFactory, RaftNetworkV2};
use prost::Message;
use wal::Disk;

use crate::distance::Distances;
use crate::member::Member;
use crate::record::{
    AppendReply, AppendRequest, Appended, BallotReply, BallotRequest, Group, RecordError,
    SnapshotPart, SnapshotRecord, SnapshotTrailer, TransferReply, TransferRequest, VoteRecord,
    entry_record, header, vote,
};
use crate::reversion::ReversionGuard;
use crate::snapshots::StoredSnapshot;

/// Entries may take as long as this many heartbeats, plus the time for their size at a rate that
/// even a distant link with losses reaches.
const APPEND_HEARTBEATS: u32 = 10;
const MIN_BYTES_PER_SECOND: f64 = 20_000.0;

/// Requests between members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rpc {
    /// An append with entries. They can be large, so a transport should not let other requests wait
    /// behind them.
    Append,
    /// An append without entries.
    Heartbeat,
    /// Measures the round trip.
    Ping,
    /// A vote.
    Vote,
    /// Asks whether a vote would be granted, so that a member that was unreachable does not disturb
    /// the group.
    PreVote,
    /// Transfers the leadership.
    Transfer,
}

/// A request that has failed.
#[derive(Debug, thiserror::Error)]
pub enum TransportError {
    /// There is no connection. Don't retry at once.
    #[error("{0}")]
    Unreachable(String),
    /// The connection broke, or the request timed out.
    #[error("{0}")]
    Broken(String),
}

/// A stream with the records of a snapshot.
pub type SnapshotStream = BoxStream<'static, io::Result<Bytes>>;

/// The connections between members. It must authenticate them.
pub trait Transport: Clone + Send + Sync + 'static {
    /// Sends a request to `to`, and returns the reply before the deadline.
    fn call(
        &self,
        to: &Member,
        rpc: Rpc,
        message: Bytes,
        deadline: Duration,
    ) -> impl Future<Output = Result<Bytes, TransportError>> + Send;

    /// Sends a snapshot to `to`, and returns the reply.
    fn send_snapshot(
        &self,
        to: &Member,
        records: SnapshotStream,
    ) -> impl Future<Output = Result<Bytes, TransportError>> + Send;
}

/// Connections to all members.
pub(crate) struct Network<T, D> {
    transport: T,
    group: String,
    distances: Distances,
    guard: Arc<ReversionGuard>,
    disk: std::marker::PhantomData<fn() -> D>,
}

impl<T, D> Network<T, D> {
    pub(crate) fn new(
        transport: T,
        group: &str,
        distances: Distances,
        guard: Arc<ReversionGuard>,
    ) -> Self {
        Network {
            transport,
            group: group.to_owned(),
            distances,
            guard,
            disk: std::marker::PhantomData,
        }
    }
}

impl<T: Transport, D: Disk> RaftNetworkFactory<Group> for Network<T, D> {
    type Network = Link<T, D>;

    async fn new_client(&mut self, id: u64, member: &Member) -> Link<T, D> {
        Link {
            transport: self.transport.clone(),
            group: self.group.clone(),
            id,
            member: member.clone(),
            distances: self.distances.clone(),
            guard: self.guard.clone(),
            disk: std::marker::PhantomData,
        }
    }
}

/// The connection to one member.
pub(crate) struct Link<T, D> {
    transport: T,
    group: String,
    id: u64,
    member: Member,
    distances: Distances,
    guard: Arc<ReversionGuard>,
    disk: std::marker::PhantomData<fn() -> D>,
}

impl<T: Transport, D: Disk> Link<T, D> {
    async fn ask<A: Message + Default>(
        &self,
        rpc: Rpc,
        message: &impl Message,
        deadline: Duration,
    ) -> Result<A, RPCError<Group>> {
        let answer = self
            .transport
            .call(&self.member, rpc, message.encode_to_vec().into(), deadline)
            .await;
        let bytes = answer.map_err(|error| match error {
            TransportError::Unreachable(_) => RPCError::Unreachable(Unreachable::new(&error)),
            TransportError::Broken(_) => RPCError::Network(NetworkError::new(&error)),
        })?;
        A::decode(bytes).map_err(|error| RPCError::Network(NetworkError::new(&error)))
    }

    /// Returns the real time that openraft allows for a request.
    fn deadline(&self, option: &RPCOption) -> Duration {
        self.distances.clock().real(option.hard_ttl())
    }

    /// Sends entries. openraft would give them no more time than a heartbeat, whatever their size.
    async fn send_entries(&self, message: &AppendRequest) -> Result<AppendReply, RPCError<Group>> {
        let for_size = Duration::from_secs_f64(message.encoded_len() as f64 / MIN_BYTES_PER_SECOND);
        let deadline = self.distances.heartbeat() * APPEND_HEARTBEATS + for_size;
        let reply = self.ask(Rpc::Append, message, deadline).await;
        self.distances.note_entries(self.id, reply.is_ok());
        reply
    }

    async fn ballot(
        &self,
        rpc: Rpc,
        request: VoteRequest<Group>,
        option: RPCOption,
    ) -> Result<VoteResponse<Group>, RPCError<Group>> {
        let message = BallotRequest {
            vote: Some(request.vote.into()),
            last: request.last_log_id.map(Into::into),
            transfer_from: request.leadership_transfer_from.map(Into::into),
        };
        if !self.guard.may_lead(message.last) {
            return Err(RPCError::Network(NetworkError::from_string(
                "this member lacks committed entries, and asks for no votes",
            )));
        }
        let reply: BallotReply = self.ask(rpc, &message, self.deadline(&option)).await?;
        Ok(VoteResponse {
            vote: vote(reply.vote).map_err(garbled)?,
            vote_granted: reply.granted,
            last_log_id: reply.last.map(Into::into),
        })
    }
}

fn garbled(error: RecordError) -> RPCError<Group> {
    RPCError::Network(NetworkError::new(&error))
}

impl<T: Transport, D: Disk> RaftNetworkV2<Group> for Link<T, D> {
    type SnapshotData = StoredSnapshot<D>;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Group>,
        option: RPCOption,
    ) -> Result<AppendResult<Group>, RPCError<Group>> {
        let message = AppendRequest {
            vote: Some(request.vote.into()),
            previous: request.prev_log_id.map(Into::into),
            entries: request.entries.iter().map(entry_record).collect(),
            commit: request.leader_commit.map(Into::into),
            round_trip_ms: u32::try_from(self.distances.lead().as_millis()).unwrap_or(u32::MAX),
            to: Some(self.id),
        };
        let reply = if message.entries.is_empty() {
            self.ask(Rpc::Heartbeat, &message, self.deadline(&option))
                .await?
        } else {
            self.send_entries(&message).await?
        };
        let last = request.entries.last().map(|entry| entry.log_id);
        match (reply.outcome, request.prev_log_id) {
            (Some(Appended::All(_)), previous) => Ok(Ok(last.or(previous))),
            (Some(Appended::Conflict(_)), Some(log_id)) => {
                self.distances.note_lack(self.id, log_id.index);
                Ok(Err(AppendError::Conflict { log_id, hint: None }))
            }
            (Some(Appended::HigherVote(vote)), _) => Ok(Err(AppendError::HigherVote(vote.into()))),
            // Every log matches at its start, so nothing can conflict there.
            (Some(Appended::Conflict(_)), None) | (None, _) => {
                Err(RPCError::Network(NetworkError::from_string(
                    "the answer to an append is of a kind that this version does not know",
                )))
            }
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Group>,
        option: RPCOption,
    ) -> Result<VoteResponse<Group>, RPCError<Group>> {
        self.ballot(Rpc::Vote, request, option).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Group>,
        option: RPCOption,
    ) -> Result<VoteResponse<Group>, RPCError<Group>> {
        self.ballot(Rpc::PreVote, request, option).await
    }

    async fn full_snapshot(
        &mut self,
        leader: VoteOf<Group>,
        snapshot: openraft::alias::SnapshotOf<Group, StoredSnapshot<D>>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Group>, StreamingError<Group>> {
        let head = SnapshotPart::Header(header(&self.group, &snapshot.meta, Some(leader)));
        let sending = self
            .transport
            .send_snapshot(&self.member, records(head, snapshot.snapshot));
        let cancel: Pin<Box<dyn Future<Output = ReplicationClosed> + Send>> = Box::pin(cancel);
        let sending = std::pin::pin!(sending);
        let bytes = match futures_util::future::select(sending, cancel).await {
            futures_util::future::Either::Left((sent, _)) => sent.map_err(|error| match error {
                TransportError::Unreachable(_) => {
                    StreamingError::Unreachable(Unreachable::new(&error))
                }
                TransportError::Broken(_) => StreamingError::Network(NetworkError::new(&error)),
            })?,
            futures_util::future::Either::Right((closed, _)) => return Err(closed.into()),
        };
        let answer = VoteRecord::decode(bytes)
            .map_err(|error| StreamingError::Network(NetworkError::new(&error)))?;
        Ok(SnapshotResponse::new(answer.into()))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Group>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Group>, RPCError<Group>> {
        let message = TransferRequest {
            from: Some((*request.from_leader()).into()),
            to: *request.to_node_id(),
            last: request.last_log_id().copied().map(Into::into),
        };
        let expected = *request.from_leader();
        let reply: TransferReply = self
            .ask(Rpc::Transfer, &message, self.deadline(&option))
            .await?;
        if let Some(actual) = reply.vote_changed {
            return Ok(Err(TransferLeaderError::VoteChanged {
                expected,
                actual: actual.into(),
            }));
        }
        if reply.behind {
            let expected = request.last_log_id().copied();
            return Ok(Err(TransferLeaderError::LogNotFlushed {
                expected,
                actual: reply.flushed.map(Into::into),
            }));
        }
        Ok(Ok(()))
    }

    fn backoff(&self) -> Option<Backoff> {
        // Reach a returning member quickly: an election timer is 150 ms.
        Some(Backoff::new(std::iter::repeat(Duration::from_millis(100))))
    }
}

/// A stored snapshot as it goes over the wire: header, body, trailer, decrypted (the connection
/// uses TLS).
fn records<D: Disk>(head: SnapshotPart, stored: StoredSnapshot<D>) -> SnapshotStream {
    let encode = |part| Bytes::from(SnapshotRecord { part: Some(part) }.encode_to_vec());
    let mut trailer = Some(SnapshotTrailer::default());
    let mut body = stored.body();
    let tail = std::iter::from_fn(move || match body.next() {
        Some(Ok(record)) => {
            if let Some(trailer) = &mut trailer {
                trailer.records += 1;
                trailer.crc = crc32c::crc32c_append(trailer.crc, &record);
            }
            Some(Ok(encode(SnapshotPart::Body(record))))
        }
        Some(Err(error)) => {
            trailer = None;
            Some(Err(io::Error::other(error)))
        }
        None => trailer
            .take()
            .map(|trailer| Ok(encode(SnapshotPart::Trailer(trailer)))),
    });
    stream::iter(std::iter::once(Ok(encode(head))).chain(tail)).boxed()
}
