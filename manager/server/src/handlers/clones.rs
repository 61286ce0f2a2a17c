//! Keeps the clone of a host from acting as its node. [`model::NodeHosts`] has the rule.

use std::time::{Duration, Instant};

use api::refusal::{self, Reason};
use diagnosis::{Advice, Kind, Problem};
use model::{Node, NodeHost, NodeHosts, NodeState, Presence, Registration};
use store::{Change, View};
use tonic::{Code, Status};

use super::subject::node_subject;
use crate::access::Caller;
use crate::manager::Manager;

/// How long a node may take to send a heartbeat when another host uses its certificate.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the host that has sent a request with this boot ID.
pub(super) fn host_of(caller: &Caller, boot_id: u64) -> NodeHost {
    NodeHost {
        boot_id,
        address: caller.address.clone().unwrap_or_default(),
    }
}

/// Fails unless a host may register as a node. Two hosts would both run all of its tasks.
pub(super) async fn admit(manager: &Manager, node_id: &str, host: &NodeHost) -> Result<(), Status> {
    let known = hosts(manager, node_id);
    // The first host is stored together with the node's description.
    let Some(current) = known.current.as_ref().filter(|current| *current != host) else {
        return Ok(());
    };
    let answers = !known.is_clone(host) && answers(manager, node_id).await;

    let mut registration = Registration::Postponed;
    change(manager, node_id, |node| {
        let presence = match node.status.state() {
            _ if answers => Presence::Responding,
            NodeState::Ready => Presence::Silent,
            _ => Presence::Down,
        };
        registration = node
            .status
            .hosts
            .get_or_insert_default()
            .register(host, presence);
    })
    .await?;

    let other = &current.address;
    let from = &host.address;
    match registration {
        Registration::Accepted => Ok(()),
        Registration::Postponed => Err(Status::failed_precondition(format!(
            "this node was last seen at {other}, and can register from {from} as soon as it counts as down there"
        ))),
        Registration::Refused => {
            if manager.sessions().note_clone(node_id, from, Instant::now()) {
                tracing::warn!(
                    node = node_id,
                    hosts = format!("{other}, {from}"),
                    "duplicate node identity: refused the second host"
                );
            }
            Err(refusal::refuse(
                Code::FailedPrecondition,
                Reason::DuplicateIdentity,
                format!(
                    "another host, {other}, uses the identity of this node, so this host ({from}) runs none of its tasks; run `minictl cluster leave --force` here, which keeps the volumes, and join again"
                ),
            ))
        }
    }
}

/// Whether another host than this one is the node. A clone must not make the node leave.
pub(super) fn is_clone(manager: &Manager, node_id: &str, host: &NodeHost) -> bool {
    let in_session = manager
        .sessions()
        .other_address(node_id, &host.address, Instant::now());
    in_session.is_some() || hosts(manager, node_id).is_clone(host)
}

/// Forgets a clone that has left.
pub(super) async fn forget(
    manager: &Manager,
    node_id: &str,
    host: &NodeHost,
) -> Result<(), Status> {
    manager.sessions().forget_clone(node_id, &host.address);
    change(manager, node_id, |node| {
        node.status.hosts.get_or_insert_default().forget(host)
    })
    .await
}

/// Returns the problem of a node whose clone at this address keeps trying to register.
pub(super) fn problem(node: &Node, address: &str) -> Problem {
    let cause = format!("has a clone at {address}, which is refused");
    let advice = "switch that host off, or run `minictl cluster leave --force` on it";
    Problem::new(node_subject(node), Kind::Membership, cause).with_advice(Advice::text(advice))
}

fn hosts(manager: &Manager, node_id: &str) -> NodeHosts {
    let view = manager.replica().view();
    let node = view.nodes().get(node_id);
    node.and_then(|node| node.status.hosts.as_deref().cloned())
        .unwrap_or_default()
}

/// Whether the host that has the node's session still sends heartbeats. It is asked for two,
/// because one may have been on its way when that host began to register again.
async fn answers(manager: &Manager, node_id: &str) -> bool {
    let Some(streams) = manager.sessions().streams(node_id) else {
        return false;
    };

    for _ in 0..2 {
        streams.set_heartbeat_requested(true);
        let deadline = Instant::now() + HEARTBEAT_TIMEOUT;
        while streams.is_heartbeat_requested() {
            if Instant::now() > deadline {
                return false;
            }
            tokio::time::sleep(HEARTBEAT_TIMEOUT / 40).await;
        }
    }
    true
}

async fn change(
    manager: &Manager,
    node_id: &str,
    mut edit: impl FnMut(&mut Node) + Send,
) -> Result<(), Status> {
    let changes = |view: &View| {
        let known = view.nodes().get(node_id);
        let known = known.ok_or_else(|| refusal::removed(node_id))?;

        let mut node = Node::clone(known);
        edit(&mut node);
        Ok(if node == **known {
            Vec::new()
        } else {
            vec![Change::update(node)]
        })
    };
    manager.change("", changes).await.map(drop)
}
