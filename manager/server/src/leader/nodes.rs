//! Nodes that are silent too long are down.

use std::time::{Duration, Instant};

use api::v1::NodeUsage;
use model::{Node, NodeState};
use store::{Change, View};
use tonic::Status;

use crate::handlers::paths;
use crate::manager::Manager;

/// Nodes that were up, and those that were admitted and have not registered yet.
pub(super) fn present(view: &View) -> Vec<String> {
    let there = |node: &&std::sync::Arc<Node>| !node.status.state().is_away();
    view.nodes()
        .iter()
        .filter(there)
        .map(|node| node.id.clone())
        .collect()
}

/// Marks nodes as down whose session has expired. A leader without a quorum marks none, because it
/// may be the one that is cut off.
pub(super) async fn mark_silent(manager: &Manager) -> Result<(), Status> {
    if !manager.has_quorum() {
        manager.sessions().extend_all(Instant::now());
        return Ok(());
    }
    let view = manager.replica().view();
    let period = view
        .cluster()
        .map_or(5000, |cluster| cluster.spec.node_heartbeat_ms);
    let silent = {
        let mut sessions = manager.sessions();
        sessions.set_period(Duration::from_millis(u64::from(period)));
        sessions.expire(Instant::now())
    };
    end_stale_sessions(manager);
    if silent.is_empty() {
        return Ok(());
    }
    let marked = manager.change("", |view| Ok(mark(view, &silent))).await;
    match &marked {
        Ok(_) => tracing::warn!(nodes = silent.join(", "), "heartbeat timed out"),
        Err(_) => {
            // Retried at the next check, unless they come back before.
            let now = Instant::now();
            let mut sessions = manager.sessions();
            for node in silent {
                sessions.suspect(node, now);
            }
        }
    }
    marked.map(|_| ())
}

/// Stores which nodes get no new tasks because of broken paths.
pub(super) async fn mark_cut_off(manager: &Manager) -> Result<(), Status> {
    let mark = |view: &View| {
        let mut measured = manager.dispatcher().measurements();
        measured.retain(|id| {
            view.nodes()
                .get(id)
                .is_some_and(|node| paths::takes_part(node))
        });
        // A new leader has to hear from every node before it knows that a path works again.
        let mut nodes = view.nodes().iter();
        let is_complete =
            nodes.all(|node| !paths::takes_part(node) || measured.has_heard(&node.id));
        let cut_off = paths::cut_off(view, &measured);
        let changes = view.nodes().iter().filter_map(|known| {
            let is_cut_off = cut_off.contains(&known.id) || (known.status.cut_off && !is_complete);
            (is_cut_off != known.status.cut_off).then(|| {
                let mut node = Node::clone(known);
                node.status.cut_off = is_cut_off;
                Change::update(node)
            })
        });
        Ok(changes.collect())
    };
    manager.change("", mark).await.map(drop)
}

/// Stores whether a node is short of memory, if that has changed.
pub(crate) async fn note_memory(
    manager: &Manager,
    node_id: &str,
    usage: NodeUsage,
) -> Result<(), Status> {
    let total = usage.memory_total_bytes;
    let available = usage
        .memory_headroom_bytes
        .unwrap_or(total.saturating_sub(usage.memory_bytes));
    let change = |view: &View| {
        let known = view.nodes().get(node_id)?;
        let was_short = known.status.short_of_memory;
        let is_short = diagnosis::memory::is_short(available, total, was_short);
        (is_short != was_short).then(|| {
            let mut node = Node::clone(known);
            node.status.short_of_memory = is_short;
            Change::update(node)
        })
    };

    if change(&manager.replica().view()).is_none() {
        return Ok(());
    }
    manager
        .change("", |view| Ok(change(view).into_iter().collect()))
        .await
        .map(drop)
}

/// Stores whether a node that is not down has stopped answering.
pub(crate) async fn set_unreachable(
    manager: &Manager,
    node_id: &str,
    unreachable: bool,
) -> Result<(), Status> {
    let mut has_changed = false;
    let change = |view: &View| {
        let known = view.nodes().get(node_id);
        let known = known.filter(|node| {
            !node.status.state().is_away() && node.status.unreachable != unreachable
        });
        has_changed = known.is_some();
        Ok(known
            .map(|known| {
                let mut node = Node::clone(known);
                node.status.unreachable = unreachable;
                Change::update(node)
            })
            .into_iter()
            .collect::<Vec<_>>())
    };
    manager.change("", change).await?;
    match (has_changed, unreachable) {
        (true, true) => {
            tracing::warn!(node = node_id, "a node is unreachable, and gets no traffic")
        }
        (true, false) => tracing::info!(node = node_id, "a node is reachable again"),
        (false, _) => {}
    }
    Ok(())
}

/// Ends the sessions of nodes that are marked as down. They registered while that was being
/// written, and only become ready by registering again.
fn end_stale_sessions(manager: &Manager) {
    // Locked before the view is read: a node with a session was ready before the session began.
    let mut sessions = manager.sessions();
    let view = manager.replica().view();
    let down = view
        .nodes()
        .iter()
        .filter(|node| node.status.state().is_away());
    for node in down {
        if sessions.streams(&node.id).is_some() {
            tracing::info!(
                node = node.id,
                "came while it was marked as silent: called again"
            );
            sessions.close(&node.id);
        }
    }
}

fn mark(view: &View, silent: &[String]) -> Vec<Change> {
    let known = silent
        .iter()
        .filter_map(|id| view.nodes().get(id))
        .filter(|node| !node.status.state().is_away());
    known
        .map(|node| {
            let mut node = Node::clone(node);
            node.status.state = NodeState::Down.into();
            node.status.unreachable = false;
            node.status.message = "heartbeat failure".to_owned();
            Change::update(node)
        })
        .collect()
}
