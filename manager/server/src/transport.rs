//! Connections between managers: the Raft service over TLS, where each peer has to present the
//! certificate of the expected node.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use api::v1::raft_client::RaftClient;
use api::v1::{DescribeRequest, RaftMessage};
use bytes::Bytes;
use consensus::{Member, Rpc, SnapshotStream, Transport, TransportError};
use futures_util::StreamExt;
use rustls::pki_types::ServerName;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

use crate::tls::Tls;

/// How long a manager checks whether another process already runs as itself.
const SEARCH_TIMEOUT: Duration = Duration::from_millis(700);

/// How long a snapshot may take to arrive.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);

/// Connections to other managers; clones share them.
#[derive(Clone)]
pub(crate) struct Peers {
    tls: Tls,
    for_raft: bool,
    channels: Arc<Mutex<Channels>>,
    moves: Arc<Mutex<Moves>>,
}

/// Current addresses of members whose address in the Raft group is outdated, by node ID and old
/// address. A leader keeps the addresses that it had when it was elected.
type Moves = BTreeMap<(String, String), String>;

/// Channels by node ID and address, and the certificate that they use. The certificate is presented
/// once per connection, so a renewed one needs new connections.
#[derive(Default)]
struct Channels {
    certificate: String,
    to: BTreeMap<(String, String), Channel>,
}

impl Peers {
    pub(crate) fn new(tls: Tls) -> Self {
        Peers {
            tls,
            for_raft: false,
            channels: Arc::default(),
            moves: Arc::default(),
        }
    }

    /// Returns the transport of Raft, whose connections have priority.
    pub(crate) fn for_raft(&self) -> RaftTransport {
        let connections = || Peers {
            for_raft: true,
            moves: self.moves.clone(),
            ..Peers::new(self.tls.clone())
        };
        RaftTransport {
            urgent: connections(),
            bulk: connections(),
        }
    }

    /// A member is not where it was, but there.
    pub(crate) fn moved(&self, from: &str, member: &Member) {
        note_move(&self.moves, from, member);
    }

    /// Now the group has the current addresses itself.
    pub(crate) fn forget_moves(&self) {
        let mut moves = self.moves.lock().unwrap_or_else(PoisonError::into_inner);
        moves.clear();
    }

    /// The channel to a node at an address. Only the certificate of that node is accepted.
    pub(crate) fn channel(&self, member: &Member) -> Result<Channel, TransportError> {
        let address = address_of(&self.moves, member);
        let key = (member.node_id.clone(), address.clone());
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        let certificate = self.tls.peer().serial;
        if channels.certificate != certificate {
            // Requests on the old channels can still finish.
            channels.to.clear();
            channels.certificate = certificate;
        }
        if let Some(channel) = channels.to.get(&key) {
            return Ok(channel.clone());
        }
        let name = ServerName::try_from(member.node_id.clone()).map_err(|_| {
            TransportError::Unreachable(format!("`{}` is not the id of a node", member.node_id))
        })?;
        let tls = self.tls.clone();
        let for_raft = self.for_raft;
        let config = move || {
            if for_raft {
                tls.raft_client()
            } else {
                tls.client()
            }
        };
        let channel = api::connect::tls(&address, config, name);
        channels.to.insert(key, channel.clone());
        Ok(channel)
    }

    pub(crate) fn raft(&self, member: &Member) -> Result<RaftClient<Channel>, TransportError> {
        let client = RaftClient::new(self.channel(member)?);
        Ok(client
            .max_decoding_message_size(usize::MAX)
            .max_encoding_message_size(usize::MAX))
    }
}

fn note_move(moves: &Mutex<Moves>, from: &str, member: &Member) {
    let node = member.node_id.clone();
    let to = member.address.clone();
    let mut moves = moves.lock().unwrap_or_else(PoisonError::into_inner);
    // It may have moved before.
    for ((known, _), at) in moves.iter_mut() {
        if *known == node {
            at.clone_from(&to);
        }
    }
    moves.insert((node, from.to_owned()), to);
}

fn address_of(moves: &Mutex<Moves>, member: &Member) -> String {
    let moves = moves.lock().unwrap_or_else(PoisonError::into_inner);
    let moved = if moves.is_empty() {
        None
    } else {
        moves.get(&(member.node_id.clone(), member.address.clone()))
    };
    moved.unwrap_or(&member.address).clone()
}

/// Checks whether another process already runs as this manager, for example on a cloned host.
/// Otherwise, it could vote twice.
pub async fn runs_elsewhere(tls: &Tls, address: &str, raft_id: u64) -> bool {
    let member = Member {
        node_id: tls.peer().node_id,
        address: address.to_owned(),
    };
    let asking = async {
        let mut client = Peers::new(tls.clone()).raft(&member).ok()?;
        client.describe(DescribeRequest::default()).await.ok()
    };
    let answer = tokio::time::timeout(SEARCH_TIMEOUT, asking).await;
    answer
        .ok()
        .flatten()
        .is_some_and(|reply| reply.get_ref().raft_id == raft_id)
}

/// The connections for Raft. Entries and snapshots have their own, so that heartbeats and votes
/// never wait behind them.
#[derive(Clone)]
pub(crate) struct RaftTransport {
    urgent: Peers,
    bulk: Peers,
}

impl Transport for RaftTransport {
    async fn call(
        &self,
        to: &Member,
        rpc: Rpc,
        message: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, TransportError> {
        let mut client = match rpc {
            Rpc::Append => self.bulk.raft(to)?,
            _ => self.urgent.raft(to)?,
        };
        let request = Request::new(RaftMessage { body: message });
        let asking = async {
            match rpc {
                Rpc::Append | Rpc::Heartbeat => client.append(request).await,
                Rpc::Ping => client.ping(request).await,
                Rpc::Vote => client.vote(request).await,
                Rpc::PreVote => client.pre_vote(request).await,
                Rpc::Transfer => client.transfer(request).await,
            }
        };
        match tokio::time::timeout(deadline, asking).await {
            Ok(Ok(reply)) => Ok(reply.into_inner().body),
            Ok(Err(status)) => Err(failure(to, &status)),
            Err(_) => Err(TransportError::Broken(format!(
                "{to} did not answer within {deadline:?}"
            ))),
        }
    }

    async fn send_snapshot(
        &self,
        to: &Member,
        records: SnapshotStream,
    ) -> Result<Bytes, TransportError> {
        let mut client = self.bulk.raft(to)?;
        let (tx, messages) = mpsc::channel(4);
        let sending = tokio::spawn(send_all(records, tx));
        let sent = tokio::time::timeout(
            SNAPSHOT_TIMEOUT,
            client.snapshot(ReceiverStream::new(messages)),
        )
        .await;
        sending.abort();
        // A task that was stopped had nothing more to say.
        if let Ok(Err(error)) = sending.await {
            return Err(TransportError::Broken(format!(
                "read the snapshot for {to}: {error}"
            )));
        }
        match sent {
            Ok(Ok(reply)) => Ok(reply.into_inner().body),
            Ok(Err(status)) => Err(failure(to, &status)),
            Err(_) => Err(TransportError::Broken(format!(
                "{to} did not take the snapshot within {SNAPSHOT_TIMEOUT:?}"
            ))),
        }
    }
}

/// Sends the records of a snapshot. If one can't be read, the trailer is missing, so the receiver
/// notices it.
async fn send_all(mut records: SnapshotStream, tx: mpsc::Sender<RaftMessage>) -> io::Result<()> {
    while let Some(body) = records.next().await.transpose()? {
        if tx.send(RaftMessage { body }).await.is_err() {
            return Ok(());
        }
    }
    Ok(())
}

fn failure(to: &Member, status: &Status) -> TransportError {
    let reason = format!("{to}: {}", status.message());
    match status.code() {
        Code::Unavailable
        | Code::PermissionDenied
        | Code::Unauthenticated
        | Code::FailedPrecondition => TransportError::Unreachable(reason),
        _ => TransportError::Broken(reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_moves_is_looked_for_where_it_is() {
        let moves = Mutex::default();
        let at = |address: &str| Member {
            node_id: "n1".to_owned(),
            address: address.to_owned(),
        };
        let check = |known: &str, expected: &str| {
            assert_eq!(address_of(&moves, &at(known)), expected, "{known}");
        };
        check("a", "a");
        note_move(&moves, "a", &at("b"));
        check("a", "b");
        note_move(&moves, "b", &at("c"));
        check("a", "c");
        check("b", "c");
        note_move(&moves, "c", &at("a"));
        check("a", "a");
        check("c", "a");
        let other = Member {
            node_id: "n2".to_owned(),
            ..at("b")
        };
        assert_eq!(address_of(&moves, &other), "b");
    }
}
