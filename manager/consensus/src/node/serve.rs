//! Handles requests from other members.

use std::time::Duration;

use bytes::Bytes;
use futures_util::Stream;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::{
    AppendEntriesRequest, AppendError, TransferLeaderError, TransferLeaderRequest, VoteRequest,
};
use openraft::type_config::alias::SnapshotOf;
use prost::Message;
use wal::Disk;

use super::{Consensus, Rpc, next};
use crate::machine::StateMachine;
use crate::record::{
    AppendReply, AppendRequest, Appended, BallotReply, BallotRequest, Group, LogId, PingRequest,
    RecordError, SnapshotPart, SnapshotRecord, TransferReply, TransferRequest, Vote, VoteRecord,
    entry, meta, vote,
};
use crate::reversion::Divergence;
use crate::snapshots::SnapshotError;

/// A request of a member that has failed.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The message is invalid.
    #[error("not a message of this group: {0}")]
    Garbled(String),
    /// This member has stopped.
    #[error("{0}")]
    Stopped(String),
    /// The candidate must not lead.
    #[error("the candidate lacks committed entries, or is not a member")]
    UnfitCandidate,
    /// A snapshot could not be stored.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// A snapshot is incomplete.
    #[error("the snapshot broke off: {0}")]
    BrokenOff(String),
}

impl From<RecordError> for ServeError {
    fn from(error: RecordError) -> Self {
        ServeError::Garbled(error.to_string())
    }
}

impl From<prost::DecodeError> for ServeError {
    fn from(error: prost::DecodeError) -> Self {
        ServeError::Garbled(error.to_string())
    }
}

fn stopped(error: impl std::fmt::Display) -> ServeError {
    ServeError::Stopped(format!("this manager's consensus has stopped: {error}"))
}

impl<S: StateMachine, D: Disk> Consensus<S, D> {
    /// Handles a request of a member. The transport has authenticated it.
    pub async fn serve(&self, rpc: Rpc, message: Bytes) -> Result<Bytes, ServeError> {
        let answer = match rpc {
            Rpc::Ping => self
                .distances
                .answer(&PingRequest::decode(message)?)
                .encode_to_vec(),
            Rpc::Append | Rpc::Heartbeat => self
                .serve_append(AppendRequest::decode(message)?)
                .await?
                .encode_to_vec(),
            Rpc::Vote | Rpc::PreVote => self
                .serve_ballot(rpc, BallotRequest::decode(message)?)
                .await?
                .encode_to_vec(),
            Rpc::Transfer => self
                .serve_transfer(TransferRequest::decode(message)?)
                .await?
                .encode_to_vec(),
        };
        Ok(answer.into())
    }

    /// Returns whether this member leads a group that has no others.
    fn leads_alone(&self) -> bool {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.state == ServerState::Leader
            && metrics.membership_config.membership().nodes().count() == 1
    }

    /// Returns whether a message shows that the group has a history that this member has left. A
    /// late message of a former leader has an earlier term, and commits nothing new.
    fn proves_divergence(&self, message: &AppendRequest) -> bool {
        if message.to != Some(*self.raft.node_id()) || !self.leads_alone() {
            return false;
        }
        let own = self.status();
        message
            .vote
            .is_some_and(|vote| vote.term >= own.leadership.term)
            || message.commit.map(|commit| commit.index) > own.last_index
    }

    /// Stops this member if the log of a leader, which has the entries with these `ids`, lacks one
    /// that is committed. A former leader may lack it, and is refused anyway.
    async fn require_committed_entries(
        &self,
        leader: &Vote,
        ids: impl Iterator<Item = LogId>,
    ) -> Result<(), ServeError> {
        if self.guard.is_contradicted_by(ids.map(Into::into))
            && VoteRecord::from(*leader).term >= self.status().leadership.term
        {
            return Err(self.diverge(Divergence::LeaderLacksEntries).await);
        }
        Ok(())
    }

    async fn diverge(&self, divergence: Divergence) -> ServeError {
        self.guard.note_divergence(divergence);
        self.shutdown().await;
        stopped(divergence)
    }

    async fn serve_append(&self, message: AppendRequest) -> Result<AppendReply, ServeError> {
        if self.proves_divergence(&message) {
            return Err(self.diverge(Divergence::LedAlone).await);
        }

        let request = AppendEntriesRequest::<Group> {
            vote: vote(message.vote)?,
            prev_log_id: message.previous.map(Into::into),
            entries: message
                .entries
                .into_iter()
                .map(entry)
                .collect::<Result<_, _>>()?,
            leader_commit: message.commit.map(Into::into),
        };
        let ids = request.entries.iter().map(|entry| entry.log_id);
        let ids: Vec<LogId> = ids
            .chain(request.prev_log_id)
            .chain(request.leader_commit)
            .collect();
        self.require_committed_entries(&request.vote, ids.into_iter())
            .await?;

        let outcome = match self.raft.append_entries(request).await.map_err(stopped)? {
            Ok(_) => Appended::All(true),
            Err(AppendError::Conflict { .. }) => Appended::Conflict(true),
            Err(AppendError::HigherVote(vote)) => Appended::HigherVote(vote.into()),
        };
        if !matches!(outcome, Appended::HigherVote(_)) {
            self.guard.note_commit(message.commit);
            let of_leader = Duration::from_millis(message.round_trip_ms.into());
            self.distances.follow(of_leader);
        }
        Ok(AppendReply {
            outcome: Some(outcome),
        })
    }

    async fn serve_ballot(
        &self,
        rpc: Rpc,
        message: BallotRequest,
    ) -> Result<BallotReply, ServeError> {
        if !self.guard.may_lead(message.last) || self.leads_alone() {
            return Err(ServeError::UnfitCandidate);
        }

        let mut request =
            VoteRequest::<Group>::new(vote(message.vote)?, message.last.map(Into::into));
        request.leadership_transfer_from = message.transfer_from.map(Into::into);
        let reply = match rpc {
            Rpc::PreVote => self.raft.pre_vote(request).await,
            _ => self.raft.vote(request).await,
        };
        let reply = reply.map_err(stopped)?;
        Ok(BallotReply {
            vote: Some(reply.vote.into()),
            granted: reply.vote_granted,
            last: reply.last_log_id.map(Into::into),
        })
    }

    async fn serve_transfer(&self, message: TransferRequest) -> Result<TransferReply, ServeError> {
        let request = TransferLeaderRequest::new(
            vote(message.from)?,
            message.to,
            message.last.map(Into::into),
        );
        let handling = self.raft.handle_transfer_leader(request);
        Ok(
            match self
                .distances
                .clock()
                .scope(handling)
                .await
                .map_err(stopped)?
            {
                Ok(()) => TransferReply::default(),
                Err(TransferLeaderError::VoteChanged { actual, .. }) => TransferReply {
                    vote_changed: Some(actual.into()),
                    ..TransferReply::default()
                },
                Err(TransferLeaderError::LogNotFlushed { actual, .. }) => TransferReply {
                    behind: true,
                    flushed: actual.map(Into::into),
                    ..TransferReply::default()
                },
            },
        )
    }

    /// Receives a snapshot. It becomes this member's state when it is complete.
    pub async fn serve_snapshot<St>(&self, mut records: St) -> Result<Bytes, ServeError>
    where
        St: Stream<Item = std::io::Result<Bytes>> + Send + Unpin,
    {
        let broken = |error: std::io::Error| ServeError::BrokenOff(error.to_string());
        let first = next(&mut records).await.map_err(broken)?;
        let Some(SnapshotPart::Header(head)) = part(first)? else {
            return Err(ServeError::Garbled(
                "a snapshot that does not begin with a header".to_owned(),
            ));
        };
        if head.group != self.group {
            return Err(ServeError::Garbled(format!(
                "a snapshot of the cluster {}; this is {}",
                head.group, self.group
            )));
        }
        let leader = vote(head.vote)?;
        let meta = meta(head)?;
        self.require_committed_entries(&leader, meta.last_log_id.into_iter())
            .await?;
        // A unique name, because an earlier sender may still be sending.
        let mut draft = self
            .snapshots
            .draft(&format!("received-{}", self.arrivals()))?;
        draft.begin(meta.clone())?;
        let trailer = loop {
            match part(next(&mut records).await.map_err(broken)?)? {
                Some(SnapshotPart::Body(body)) => draft.add(body)?,
                Some(SnapshotPart::Trailer(trailer)) => break trailer,
                Some(SnapshotPart::Header(_)) => {
                    return Err(ServeError::Garbled(
                        "two headers in one snapshot".to_owned(),
                    ));
                }
                None => return Err(ServeError::BrokenOff("its end is missing".to_owned())),
            }
        };
        if trailer != draft.trailer() {
            return Err(ServeError::BrokenOff(
                "records are missing or changed".to_owned(),
            ));
        }
        let stored = if self.threads {
            tokio::task::spawn_blocking(move || draft.finish())
                .await
                .map_err(stopped)??
        } else {
            draft.finish()?
        };
        let snapshot = SnapshotOf::<Group, _> {
            meta,
            snapshot: stored,
        };
        let reply = self
            .raft
            .install_full_snapshot(leader, snapshot)
            .await
            .map_err(stopped)?;
        Ok(VoteRecord::from(reply.vote).encode_to_vec().into())
    }
}

fn part(bytes: Option<Bytes>) -> Result<Option<SnapshotPart>, ServeError> {
    let Some(bytes) = bytes else { return Ok(None) };
    let record = SnapshotRecord::decode(bytes)?;
    record.part.map(Some).ok_or_else(|| {
        ServeError::Garbled(
            "a snapshot's record of a kind that this version does not know".to_owned(),
        )
    })
}
