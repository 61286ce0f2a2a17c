//! Checks nodes that other nodes can't reach. A node that doesn't answer gets no traffic any more,
//! but keeps its tasks: only missed heartbeats make it down.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures_util::future::select_ok;
use tokio::net::TcpStream;

use super::nodes;
use crate::manager::Manager;

/// How long such a node may take to send a heartbeat.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a connection to it is tried in that time.
const ATTEMPTS: u32 = 4;
/// Such a time is counted in pieces of this length.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Manager {
    /// Sets the nodes that others can't reach, according to gossip, and the gossip port. If this
    /// manager leads, it requests a heartbeat from each of them. A node that sends none within a
    /// second, and doesn't accept connections either, is unreachable.
    pub fn suspect_nodes(&self, suspected: BTreeSet<String>, port: u16) {
        if self.consensus().leadership().borrow().is_self {
            for node in &suspected {
                suspect(self, node, port);
            }
        }
        *self.suspected() = suspected;
    }
}

/// Requests a heartbeat from a node, and marks it as unreachable if none arrives within a second.
/// If its daemon is only busy, the kernel still accepts connections at the gossip port.
fn suspect(manager: &Manager, node_id: &str, port: u16) {
    if !manager.sessions().request_heartbeat(node_id) {
        return;
    }
    let view = manager.replica().view();
    let node = view.nodes().get(node_id);
    let address = node.map_or_else(String::new, |node| node.status.address.clone());
    let manager = manager.clone();
    let node_id = node_id.to_owned();
    tokio::spawn(async move {
        let is_silent = || manager.sessions().awaits_heartbeat(&node_id);
        while is_silent() {
            let ((), is_there) = tokio::join!(awake(HEARTBEAT_TIMEOUT), listens(&address, port));
            // A leader without a quorum may be the one that is cut off.
            if is_there || !is_silent() || !manager.has_quorum() {
                continue;
            }
            if nodes::set_unreachable(&manager, &node_id, true)
                .await
                .is_ok()
            {
                if !is_silent() {
                    // It answered meanwhile. If this fails, its next heartbeat does the same.
                    let _ = nodes::set_unreachable(&manager, &node_id, false).await;
                }
                return;
            }
        }
    });
}

/// Whether a node is up, when another host asks for its name or address. A node with a session has
/// to send a heartbeat within a second, or is down. A node without one gets a second to register,
/// because it may still be looking for this leader.
pub(crate) async fn is_there(manager: &Manager, node_id: &str) -> bool {
    let is_away = || {
        let view = manager.replica().view();
        let node = view.nodes().get(node_id);
        node.is_none_or(|node| node.status.state().is_away())
    };
    let has_session = || manager.sessions().streams(node_id).is_some();
    let has_answered = || has_session() && !manager.sessions().awaits_heartbeat(node_id);
    let had_session = has_session();
    if had_session {
        manager.sessions().request_heartbeat(node_id);
    }
    if within(HEARTBEAT_TIMEOUT, || is_away() || has_answered()).await {
        return !is_away();
    }
    if !had_session {
        return false;
    }
    manager.sessions().expire_now(node_id, Instant::now());
    // If this fails, the node still counts as up.
    let _ = nodes::mark_silent(manager).await;
    !is_away()
}

/// Whether the node accepts connections. There are several attempts, because a lost packet is only
/// repeated after a second.
async fn listens(address: &str, port: u16) -> bool {
    let attempts = (0..ATTEMPTS).map(|nth| {
        Box::pin(async move {
            tokio::time::sleep(HEARTBEAT_TIMEOUT / ATTEMPTS * nth).await;
            TcpStream::connect((address, port)).await
        })
    });
    tokio::select! {
        connected = select_ok(attempts) => connected.is_ok(),
        () = awake(HEARTBEAT_TIMEOUT) => false,
    }
}

/// Waits for this time, not counting moments in which this process itself was held up and could not
/// receive anything.
async fn awake(time: Duration) {
    within(time, || false).await;
}

/// Waits until a condition holds, and returns false if `time` passes first. Moments in which this
/// process was held up don't count.
async fn within(time: Duration, mut holds: impl FnMut() -> bool) -> bool {
    let mut left = time;
    while !holds() {
        if left.is_zero() {
            return false;
        }
        let started = Instant::now();
        tokio::time::sleep(POLL_INTERVAL).await;
        if started.elapsed() < POLL_INTERVAL * 2 {
            left = left.saturating_sub(POLL_INTERVAL);
        }
    }
    true
}
