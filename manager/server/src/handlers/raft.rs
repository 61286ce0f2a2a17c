//! Raft messages of other managers.

use std::io;
use std::sync::LazyLock;

use api::v1::raft_server::Raft as Service;
use api::v1::{DescribeReply, DescribeRequest, RaftMessage};
use consensus::{Rpc, ServeError};
use futures_util::StreamExt;
use tonic::{Request, Response, Status, Streaming};

use crate::manager::Manager;

/// Tells this process from one on a cloned host, which has the same node and Raft IDs.
static PROCESS_ID: LazyLock<String> = LazyLock::new(identity::new_id);

pub(crate) struct Raft(pub(crate) Manager);

impl Raft {
    async fn serve(
        &self,
        rpc: Rpc,
        request: Request<RaftMessage>,
    ) -> Result<Response<RaftMessage>, Status> {
        let body = self
            .0
            .consensus()
            .serve(rpc, request.into_inner().body)
            .await
            .map_err(failure)?;
        Ok(Response::new(RaftMessage { body }))
    }
}

fn failure(error: ServeError) -> Status {
    match error {
        ServeError::Garbled(_) => Status::invalid_argument(error.to_string()),
        ServeError::Stopped(_) => Status::unavailable(error.to_string()),
        ServeError::UnfitCandidate | ServeError::Snapshot(_) | ServeError::BrokenOff(_) => {
            Status::aborted(error.to_string())
        }
    }
}

#[tonic::async_trait]
impl Service for Raft {
    async fn append(&self, request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        self.serve(Rpc::Append, request).await
    }

    async fn vote(&self, request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        self.serve(Rpc::Vote, request).await
    }

    async fn pre_vote(
        &self,
        request: Request<RaftMessage>,
    ) -> Result<Response<RaftMessage>, Status> {
        self.serve(Rpc::PreVote, request).await
    }

    async fn transfer(
        &self,
        request: Request<RaftMessage>,
    ) -> Result<Response<RaftMessage>, Status> {
        self.serve(Rpc::Transfer, request).await
    }

    async fn ping(&self, request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        self.serve(Rpc::Ping, request).await
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<RaftMessage>>,
    ) -> Result<Response<RaftMessage>, Status> {
        let records = request.into_inner().map(|message| {
            message
                .map(|message| message.body)
                .map_err(io::Error::other)
        });
        let body = self
            .0
            .consensus()
            .serve_snapshot(Box::pin(records))
            .await
            .map_err(failure)?;
        Ok(Response::new(RaftMessage { body }))
    }

    async fn describe(
        &self,
        request: Request<DescribeRequest>,
    ) -> Result<Response<DescribeReply>, Status> {
        Ok(Response::new(describe(&self.0, *request.get_ref()).await))
    }
}

/// Returns the state of this manager's member of the group.
pub(super) async fn describe(manager: &Manager, request: DescribeRequest) -> DescribeReply {
    let commits = if request.try_commit {
        Some(commits(manager).await)
    } else {
        None
    };
    let status = manager.status();
    let acknowledging = status.members.iter().filter(|member| member.acknowledges);
    let catching_up = status.members.iter().filter(|member| member.catches_up);
    DescribeReply {
        node_id: manager.node_id().to_owned(),
        raft_id: status.id,
        term: status.leadership.term,
        last_index: status.last_index.unwrap_or(0),
        committed: status.committed.unwrap_or(0),
        applied: status.applied.unwrap_or(0),
        snapshot: status.snapshot.unwrap_or(0),
        version: manager.version().to_owned(),
        acknowledging: acknowledging.map(|member| member.id).collect(),
        commits,
        catching_up: catching_up.map(|member| member.id).collect(),
        process_id: PROCESS_ID.clone(),
    }
}

/// Finds out whether this manager leads and can commit an empty transaction.
async fn commits(manager: &Manager) -> bool {
    let status = manager.status();
    let committing = manager.propose(status.leadership.term, Vec::new());
    status.leadership.is_self
        && tokio::time::timeout(status.max_wait, committing)
            .await
            .is_ok_and(|result| result.is_ok())
}
