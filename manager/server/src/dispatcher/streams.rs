//! The two streams of a session: settings and assignments.

use std::sync::Arc;
use std::time::Duration;

use api::refusal;
use api::v1::{AssignmentsMessage, RaftTimings, SessionMessage};
use model::{Node, NodeRole};
use store::View;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::Status;

use super::{ClusterInfo, SessionStreams};
use crate::manager::Manager;

/// Sends settings to a node until its session ends or another manager leads.
pub(crate) async fn send_session(
    manager: Manager,
    node_id: String,
    session_id: String,
    streams: Arc<SessionStreams>,
    tx: mpsc::Sender<Result<SessionMessage, Status>>,
) {
    let mut common = manager.dispatcher().cluster_info().subscribe();
    let mut storage = manager.dispatcher().storage().subscribe();
    let mut leadership = manager.consensus().leadership();
    let term = leadership.borrow_and_update().term;
    // Read only once: a new node should not cause a message to all others.
    let round = manager.sessions().round();
    let round_ms = u32::try_from(round.as_millis()).unwrap_or(u32::MAX);
    let mut count_round = manager.dispatcher().count_round().subscribe();
    let mut last = None;
    loop {
        let now = *leadership.borrow_and_update();
        if !now.is_self || now.term != term || streams.is_over() {
            // When the node registers again, it finds the leader, or the reason for a refusal.
            let _ = tx.send(Err(over())).await;
            return;
        }
        let alike = common.borrow_and_update().clone();
        let speak = streams.is_heartbeat_requested();
        let message = message(
            &manager.replica().view(),
            &alike,
            &node_id,
            &session_id,
            speak,
        );
        let Some(mut message) = message else {
            manager.sessions().close(&node_id);
            let _ = tx.send(Err(refusal::removed(&node_id))).await;
            return;
        };
        message.heartbeat_ms = message.heartbeat_ms.max(round_ms);
        message.count_round = *count_round.borrow_and_update();
        message.sites_to_probe = manager.dispatcher().requests().sites_to_probe(&node_id);
        let query = storage.borrow_and_update().clone();
        message.storage_query = (!message.pending).then_some(query);
        // While a cluster is being created, a node may register before this is known.
        let is_known = !message.roots_pem.is_empty() && !message.manager_addresses.is_empty();
        if is_known && last.as_ref() != Some(&message) {
            if tx.send(Ok(message.clone())).await.is_err() {
                return;
            }
            last = Some(message);
        }
        tokio::select! {
            changed = common.changed() => if changed.is_err() { return },
            changed = storage.changed() => if changed.is_err() { return },
            changed = count_round.changed() => if changed.is_err() { return },
            changed = leadership.changed() => if changed.is_err() { return },
            () = streams.session_changed() => {}
            () = streams.ended() => {}
            () = tx.closed() => return,
        }
    }
}

/// Sends assignments to a node until its session ends or it begins another stream.
pub(crate) async fn send_assignments(
    manager: Manager,
    node_id: String,
    streams: Arc<SessionStreams>,
    tx: mpsc::Sender<Result<AssignmentsMessage, Status>>,
) {
    let stream = streams.begin_stream();
    manager.node_requests().resend(&streams);
    let mut due = Instant::now();
    loop {
        // What comes meanwhile goes with the next message.
        while Instant::now() < due && !streams.has_node_requests() && streams.is_newest(stream) {
            tokio::select! {
                () = tokio::time::sleep_until(due) => {}
                () = streams.assignments_changed() => {}
                () = streams.ended() => break,
                () = tx.closed() => return,
            }
        }
        if streams.is_over() {
            let _ = tx.send(Err(over())).await;
            return;
        }
        if !streams.is_newest(stream) {
            // What woke this one was meant for the other.
            streams.wake_assignments();
            return;
        }
        let topology = manager.dispatcher().topology();
        let (message, is_less) = streams.next(&node_id, topology, || manager.replica().view());
        if is_less {
            manager.dispatcher().progress().send_replace(());
        }
        if let Some(message) = message {
            if tx.send(Ok(message)).await.is_err() {
                return;
            }
            due = Instant::now() + pause(manager.sessions().expected());
        }
        tokio::select! {
            () = streams.assignments_changed() => due = due.max(Instant::now() + manager.dispatcher().send_delay()),
            () = streams.ended() => {}
            () = tx.closed() => return,
        }
    }
}

/// The pause between two messages to a node, depending on the number of nodes. If a thousand nodes
/// were told about each task separately, and reported each separately, the leader could do nothing
/// else.
fn pause(nodes: usize) -> Duration {
    const PAUSE_PER_NODE: Duration = Duration::from_micros(200);
    const MAX_PAUSE: Duration = Duration::from_secs(2);
    u32::try_from(nodes).map_or(MAX_PAUSE, |nodes| (PAUSE_PER_NODE * nodes).min(MAX_PAUSE))
}

fn over() -> Status {
    Status::unavailable("this session has ended; start a new one")
}

/// What a node is to know; none when it was removed.
fn message(
    view: &View,
    common: &ClusterInfo,
    node_id: &str,
    session_id: &str,
    speak: bool,
) -> Option<SessionMessage> {
    let node = view.nodes().get(node_id)?;
    // With a key it could read who else is there.
    let (gossip_key, next_gossip_key) = if node.pending {
        Default::default()
    } else {
        (common.gossip_key.clone(), common.next_gossip_key.clone())
    };
    Some(SessionMessage {
        session_id: session_id.to_owned(),
        role: held_role(node).into(),
        roots_pem: common.roots_pem.clone(),
        issuer: common.issuer.clone(),
        manager_addresses: common.manager_addresses.clone(),
        heartbeat_ms: common.heartbeat_ms,
        gossip_key: gossip_key.into(),
        next_gossip_key: next_gossip_key.into(),
        feature_level: common.feature_level,
        speak,
        pending: node.pending,
        storage_query: None,
        count_round: 0,
        sites_to_probe: Vec::new(),
        timings: view.cluster().map(|cluster| RaftTimings::of(&cluster.spec)),
    })
}

/// The current role of a node. A demoted manager keeps its role until it is removed from the Raft
/// group.
pub(crate) fn held_role(node: &Node) -> NodeRole {
    if node.member.is_some() {
        NodeRole::Manager
    } else {
        node.spec.role()
    }
}
